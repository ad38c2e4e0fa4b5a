"""Finds the one disk in a tar or ZIP archive, such as an OVA or a Vagrant box.

No member is written to a path, so its name only appears in messages. An archive with several disks
is refused, because a volume from one of them would not be the whole image. Calls block and raise
CurveError.
"""

from __future__ import annotations

import io
import posixpath
import re
import shlex
import tarfile
import zipfile
import zlib
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import IO, NamedTuple, cast

from curve_py.backup.blocks import WINDOW_BYTES, Range
from curve_py.errors import CorruptError, InvalidError
from curve_py.sources import ova
from curve_py.sources.file_systems import HEAD_BYTES, content_of
from curve_py.sources.formats import VMDK_DESCRIPTOR, image_of, is_other, wrapping_of
from curve_py.sources.partitions import has_table
from curve_py.sources.source import Source

MEMBERS_MAX = 1000
_INDEX_BYTES_MAX = 64 << 20  # of headers, maps of holes and directories, which are kept in memory
UNPACK = {"tar": "tar -xf IMAGE", "zip": "unzip IMAGE"}
_DISK_NAME = re.compile(
    r"\.(raw|img|iso|qcow2?|vmdk|a?vhdx?|vdi|qed|hds|ova)(\.(gz|xz|zst|bz2|lz4|gpg|age|[0-9]+))*$"
)
# The attributes that macOS adds, a kernel's first file system, and the firmware state of Hyper-V.
_NO_DISK_NAME = re.compile(r"(^|/)\._[^/]*$|init(rd|ramfs)[^/]*$|\.vmgs$")
_FIRST_CHUNK = ".000000000"  # of a file that an OVA stores in several members
_ZIP_METHODS = (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)  # zipfile bounds the memory of no other
_UNZIP_METHODS = {9: "Deflate64", zipfile.ZIP_BZIP2: "bzip2"}
_NAME_A_DISK = "Name the publisher's disk image, which usually ends in .qcow2, .img or .raw."


class _Extent(NamedTuple):
    offset: int  # in the member
    stored_offset: int  # in the archive
    size_bytes: int


@dataclass(frozen=True, slots=True)
class TarMember:
    path: str
    size_bytes: int
    extents: list[_Extent]  # in order, with zeros between them


class MemberSource:
    """A member of a tar archive, read in place. Owns `archive`."""

    def __init__(self, archive: Source, member: TarMember) -> None:
        self._archive, self._extents = archive, member.extents
        self.size_bytes = member.size_bytes

    def data_ranges(self, offset: int) -> Iterator[Range]:
        for extent in self._between(offset, self.size_bytes):
            end = extent.stored_offset + extent.size_bytes
            for start, size in self._archive.data_ranges(extent.stored_offset):
                if start >= end:
                    break
                yield start - extent.stored_offset + extent.offset, min(size, end - start)

    def read(self, offset: int, size: int) -> bytearray:
        data = bytearray(size)
        for start, stored_offset, count in self._between(offset, offset + size):
            data[start - offset : start - offset + count] = self._archive.read(stored_offset, count)
        return data

    def close(self) -> None:
        self._archive.close()

    def _between(self, offset: int, end: int) -> Iterator[_Extent]:
        first = max(0, bisect_right(self._extents, offset, key=lambda each: each.offset) - 1)
        for index in range(first, len(self._extents)):
            start, stored_offset, size = self._extents[index]
            if start >= end:
                return
            low, high = max(start, offset), min(start + size, end)
            if low < high:
                yield _Extent(low, stored_offset + low - start, high - low)


def disk_in_tar(archive: Source, name: str, progress: Callable[[int, int], None]) -> TarMember:
    members: list[TarMember] = []
    paths: list[str] = []
    with _damage(name), tarfile.open(fileobj=_Reader(archive, name).file(), mode="r:") as tar:
        while len(paths) <= MEMBERS_MAX and (info := tar.next()):
            paths.append(info.name)
            if info.isreg():
                members.append(member := _tar_member(info))
                # tarfile miscounts a sparse member with more than 8 GiB of data.
                end = info.offset_data + sum(each.size_bytes for each in member.extents)
                tar.offset = end + -end % tarfile.BLOCKSIZE
                if end > archive.size_bytes:
                    raise EOFError(f"it ends inside {_shown(info.name)}")
        _check_paths(name, "tar", paths)
        # tarfile takes a damaged header for the end of the archive.
        if any(archive.read(tar.offset, min(512, archive.size_bytes - tar.offset))):
            raise tarfile.ReadError("the header of a member is invalid")
        has_end = tar.offset + tarfile.BLOCKSIZE <= archive.size_bytes

    def by_path(these: list[TarMember]) -> dict[str, Source]:
        return {posixpath.normpath(each.path): MemberSource(archive, each) for each in these}

    def head(member: TarMember) -> bytes:
        return bytes(MemberSource(archive, member).read(0, min(HEAD_BYTES, member.size_bytes)))

    with _damage(name):
        joined = _with_chunks_joined(members)
        if not (ova.check_references(by_path(joined)) or has_end):
            raise CorruptError(
                f"The archive {name} has no end marker, so it may be truncated.",
                f"Copy it again. If it is known to be whole, unpack it with `{UNPACK['tar']}`.",
            )
        disk = joined[_choose(name, "tar", [_File(e.path, e.size_bytes, head(e)) for e in joined])]
        ova.check_digests(by_path(members), posixpath.normpath(disk.path), progress)
    return disk


@contextmanager
def disk_in_zip(
    archive: Source, name: str, progress: Callable[[int, int], None]
) -> Iterator[tuple[str, Iterator[bytes]]]:
    """Yields the disk's path and its content, which raises in place of its end if it is damaged."""
    reader = _Reader(archive, name)
    with _damage(name), zipfile.ZipFile(reader.file()) as zipped:
        reader.has_read_index = True
        _check_paths(name, "zip", zipped.namelist())
        members, files = [each for each in zipped.infolist() if not each.is_dir()], []
        for member in members:
            _check_readable(name, member)
            with zipped.open(member) as file:
                files.append(_File(member.filename, member.file_size, file.read(HEAD_BYTES)))
        disk = members[_choose(name, "zip", files)]

        def pieces(file: IO[bytes]) -> Iterator[bytes]:
            for piece in iter(partial(file.read, WINDOW_BYTES), b""):
                progress(file.tell(), disk.file_size)
                yield piece
            if file.tell() != disk.file_size:
                raise EOFError(f"{_shown(disk.filename)} lacks its end")

        with zipped.open(disk) as file:
            yield disk.filename, pieces(file)


def shell_word(path: str) -> str:
    """A member's path as an argument. It is relative, as the tools unpack it."""
    path = _shown(path).lstrip("/")
    return shlex.quote(f"./{path}" if path.startswith("-") else path)


def member_name(path: str, archive_name: str) -> str:
    return f"{_shown(path)} in {archive_name}"


def _shown(path: str) -> str:
    return "".join(each if each.isprintable() and each != "`" else "?" for each in path[:200])


def _tar_member(info: tarfile.TarInfo) -> TarMember:
    size_bytes = int(info.pax_headers.get("GNU.sparse.realsize", info.size))
    runs = cast("list[Range] | None", info.sparse)
    extents, stored_offset, end = [], info.offset_data, 0
    for offset, size in [(0, size_bytes)] if runs is None else runs:
        if size:
            if not end <= offset < offset + size <= size_bytes:
                raise tarfile.ReadError(f"the holes of {_shown(info.name)} are invalid")
            extents.append(_Extent(offset, stored_offset, size))
            stored_offset, end = stored_offset + size, offset + size
    return TarMember(info.name, size_bytes, extents)


def _with_chunks_joined(members: list[TarMember]) -> list[TarMember]:
    """Raises EOFError for a chunk after a missing one."""
    joined: list[TarMember] = []
    chunk_count = 0
    for each in members:
        if chunk_count and each.path == f"{joined[-1].path}.{chunk_count:09}":
            last, chunk_count = joined.pop(), chunk_count + 1
            moved = [part._replace(offset=part.offset + last.size_bytes) for part in each.extents]
            size_bytes = last.size_bytes + each.size_bytes
            joined.append(TarMember(last.path, size_bytes, last.extents + moved))
        elif re.search(r"\.(?!0{9})0[0-9]{8}$", each.path):
            raise EOFError(f"it lacks the chunk before {each.path}")
        else:
            chunk_count = int(each.path.endswith(_FIRST_CHUNK))
            path = each.path.removesuffix(_FIRST_CHUNK)
            joined.append(TarMember(path, each.size_bytes, each.extents))
    return joined


def _check_readable(name: str, member: zipfile.ZipInfo) -> None:
    method, is_encrypted = member.compress_type, member.flag_bits & 1
    if is_encrypted or method not in _ZIP_METHODS:
        how = f"compressed with {_UNZIP_METHODS.get(method, f'method {method}')}"
        command = UNPACK["zip"] if method in (*_ZIP_METHODS, *_UNZIP_METHODS) else "7z x IMAGE"
        raise InvalidError(
            f"{member_name(member.filename, name)} is {'encrypted' if is_encrypted else how}, "
            "which Curve cannot read.",
            f"Unpack it with `{command}`, and import the disk.",
        )


def _check_paths(name: str, kind: str, paths: Sequence[str]) -> None:
    tops = {path.removeprefix("./").lstrip("/").partition("/")[0] for path in paths}
    if {"bin", "etc"} <= tops or {"usr", "etc"} <= tops:
        raise InvalidError(f"{name} holds the files of a root file system, no disk.", _NAME_A_DISK)
    if "ova.xml" in tops:
        raise InvalidError(
            f"{name} is an XVA of XenServer, which stores its disks in pieces.",
            "Export the disk with `xe vdi-export uuid=UUID format=vhd filename=NEW`.",
        )
    if len(paths) > MEMBERS_MAX:
        raise InvalidError(
            f"The archive {name} has more than {MEMBERS_MAX} members, as a root file system has.",
            f"{_NAME_A_DISK} If this archive holds one, unpack it with `{UNPACK[kind]}`.",
        )


class _File(NamedTuple):
    path: str
    size_bytes: int
    head: bytes

    def is_disk(self) -> bool:
        head = self.head.ljust(HEAD_BYTES, b"\0")
        has_signature = image_of(head) or has_table(head) or content_of(head)
        return bool(has_signature or _DISK_NAME.search(self.path.lower()))

    def may_be_disk(self) -> bool:
        """Also if it has a format whose own refusal names the way to the disk."""
        return self.size_bytes % 512 == 0 or is_other(self.head)


def _choose(name: str, kind: str, members: list[_File]) -> int:
    """Returns the index of the disk, or else of the one file that may hold it."""
    files = [e for e in members if e.size_bytes and not _NO_DISK_NAME.search(e.path.lower())]
    disks = (
        [each for each in files if each.is_disk()]
        or [each for each in files if wrapping_of(each.head)]
        or [each for each in files if len(files) == 1 and each.may_be_disk()]
    )
    if len(disks) == 1:
        return members.index(disks[0])
    if not any(each.is_disk() for each in disks):
        only = f", only {_listed(members)}" if members else ""
        raise InvalidError(f"The archive {name} holds no disk image{only}.", _NAME_A_DISK)
    descriptors = [each for each in disks if re.match(VMDK_DESCRIPTOR, each.head)]
    if len(descriptors) == 1:
        parts = [e for e in disks if e.path.rpartition("/")[2].encode() in descriptors[0].head]
        if {*parts, *descriptors} == {*disks}:
            raise InvalidError(
                f"The archive {name} holds a VMDK image that consists of several files.",
                f"Convert it with `{UNPACK[kind]} && qemu-img convert -O qcow2 "
                f"{shell_word(descriptors[0].path)} NEW`.",
            )
    raise InvalidError(
        f"The archive {name} holds {len(disks)} disks: {_listed(disks)}.",
        f"Unpack it with `{UNPACK[kind]}`, and import each disk into a volume of its own.",
    )


def _listed(files: list[_File]) -> str:
    return ", ".join(_shown(each.path) for each in islice(files, 5)) + ", ..." * (len(files) > 5)


@contextmanager
def _damage(name: str) -> Iterator[None]:
    try:
        yield
    except (
        *(tarfile.TarError, zipfile.BadZipFile, zlib.error, EOFError),
        *(ValueError, IndexError, NotImplementedError, RecursionError),  # from invalid fields
    ) as error:
        reason = str(error).replace("File is not a zip file", "its directory is missing")
        raise CorruptError(
            f"The archive {name} is truncated or damaged: {_shown(reason) or 'it ends early'}.",
            "Copy it again, or join its parts if it is split.",
        ) from None


class _Reader(io.RawIOBase):
    """A source as a file object, which limits what a library may read as an archive's index."""

    def __init__(self, source: Source, name: str) -> None:
        self._source, self._name = source, name
        self._offset = self._read_bytes = 0
        self.has_read_index = False

    def file(self) -> IO[bytes]:
        return cast("IO[bytes]", self)

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        offset += (0, self._offset, self._source.size_bytes)[whence]
        if offset < 0:
            raise EOFError
        self._offset = offset
        return offset

    def read(self, size: int = -1) -> bytes:
        rest = max(0, self._source.size_bytes - self._offset)
        size = rest if size < 0 else min(size, rest)
        self._read_bytes += size
        if self._read_bytes > _INDEX_BYTES_MAX and not self.has_read_index:
            raise InvalidError(
                f"The archive {self._name} has more than {_INDEX_BYTES_MAX >> 20} MiB of headers.",
                "Unpack it, and import the disk.",
            )
        self._offset += size
        return bytes(self._source.read(self._offset - size, size))
