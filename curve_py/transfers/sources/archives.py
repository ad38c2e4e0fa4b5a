"""Finds the one disk in a tar or ZIP archive, such as an OVA or a Vagrant box.

No member is written to a path, so its name only appears in messages. An archive with several disks
is refused, because a volume from one of them would not be the whole image. Calls block and raise
CurveError.
"""

from __future__ import annotations

import io
import re
import shlex
import tarfile
import zipfile
import zlib
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import IO, NamedTuple, cast

from curve_py.backup.blocks import WINDOW_BYTES, Range
from curve_py.errors import CorruptError, InvalidError
from curve_py.transfers.sources import ova, staging
from curve_py.transfers.sources.compression import COMMANDS, decompressed
from curve_py.transfers.sources.file import FileSource
from curve_py.transfers.sources.file_systems import HEAD_BYTES
from curve_py.transfers.sources.formats import (
    VMDK_DESCRIPTOR,
    is_other,
    unwrapped_name,
    wrapping_of,
)
from curve_py.transfers.sources.members import File, Member, files_of, listed, shown
from curve_py.transfers.sources.source import Source

MEMBERS_MAX = 1000
_INDEX_BYTES_MAX = 64 << 20  # of headers, maps of holes and directories, which are kept in memory
_MEASURED_BYTES_MAX = 64 << 20  # a compressed file that expands further counts as whole sectors
_PADDING_BYTES_MAX = 2 << 20  # tar fills its last record, which rarely has more than 1 MiB
SEARCHED_LAYERS = 3  # of compressions and archives in a file beside the disk
UNPACK = {"tar": "tar -xf IMAGE", "zip": "unzip IMAGE"}
_ZIP_METHODS = (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)  # zipfile bounds the memory of no other
_UNZIP_METHODS = {9: "Deflate64", zipfile.ZIP_BZIP2: "bzip2"}
_ZIP_NAME_IS_UTF8 = 0x800
_NAME_A_DISK = "Name the publisher's disk image, which usually ends in .qcow2, .img or .raw."


class _FileTreeError(InvalidError):
    """The archive holds a tree of files, such as a root file system."""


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
    with _damage(name, "tar"):
        stored, has_end = _tar_members(archive, name)
        files = files_of(stored)
        described = ova.described_disks(files, name)
        if not (described or has_end):
            raise CorruptError(
                f"The archive {name} has no end marker, so it may be truncated.",
                f"Copy it again. If it is known to be whole, unpack it with `{UNPACK['tar']}`.",
            )
        disk = _choose(name, "tar", files, described)
        if digests := ova.stated_digests(files, disk, is_described=bool(described)):
            deque(_read(disk, digests, progress), maxlen=0)
    extents: list[_Extent] = []
    offset = 0
    for chunk in disk.members:
        extents += [each._replace(offset=offset + each.offset) for each in stored[chunk].extents]
        offset += chunk.size_bytes
    return TarMember(disk.path, disk.size_bytes, extents)


@contextmanager
def disk_in_zip(
    archive: Source, name: str, progress: Callable[[int, int], None]
) -> Iterator[tuple[str, Iterator[bytes]]]:
    """Yields the disk's path and its content, which raises in place of its end if it is damaged."""
    with _damage(name, "zip"), _zip_members(archive, name) as members:
        files = files_of(members)
        described = ova.described_disks(files, name)
        disk = _choose(name, "zip", files, described)
        digests = ova.stated_digests(files, disk, is_described=bool(described))
        yield disk.path, _read(disk, digests, progress)


def shell_word(path: str) -> str:
    """A member's path as an argument. It is relative, as the tools unpack it."""
    path = shown(path).lstrip("/")
    return shlex.quote(f"./{path}" if path.startswith("-") else path)


def member_name(path: str, archive_name: str) -> str:
    return f"{shown(path)} in {archive_name}"


def _read(
    disk: File, digests: ova.Digests, progress: Callable[[int, int], None]
) -> Iterator[bytes]:
    done_bytes, size_bytes = 0, disk.size_bytes
    for piece in ova.verified(disk, digests):
        progress(done_bytes := done_bytes + len(piece), size_bytes)
        yield piece


def _tar_members(archive: Source, name: str) -> tuple[dict[Member, TarMember], bool]:
    """Returns where each regular file is stored, and whether the archive has its end marker."""
    stored: list[TarMember] = []
    paths: list[str] = []
    with tarfile.open(fileobj=_Reader(archive, name).file(), mode="r:") as tar:
        while len(paths) <= MEMBERS_MAX and (info := tar.next()):
            paths.append(info.name)
            if info.isreg():
                stored.append(member := _tar_member(info))
                # tarfile miscounts a sparse member with more than 8 GiB of data.
                end = info.offset_data + sum(each.size_bytes for each in member.extents)
                tar.offset = end + -end % tarfile.BLOCKSIZE
                if end > archive.size_bytes:
                    raise EOFError(f"it ends inside {shown(info.name)}")
        _check_paths(name, "tar", paths)
        # tarfile takes a damaged header for the end of the archive.
        if any(archive.read(tar.offset, min(512, archive.size_bytes - tar.offset))):
            raise tarfile.ReadError("the header of a member is invalid")
        _check_no_second_archive(archive, tar.offset)
        has_end = tar.offset + tarfile.BLOCKSIZE <= archive.size_bytes
    members: dict[Member, TarMember] = {}
    for each in stored:
        source = MemberSource(archive, each)
        head = bytes(source.read(0, min(HEAD_BYTES, each.size_bytes)))
        pieces = partial(staging.windows_of, source, lambda done_bytes, size_bytes: None)
        members[Member(each.path, each.size_bytes, head, pieces)] = each
    return members, has_end


def _check_no_second_archive(archive: Source, end: int) -> None:
    """Joined archives have a header after the first one's padding. Raises tarfile.ReadError."""
    rest = archive.read(end, min(_PADDING_BYTES_MAX, archive.size_bytes - end))
    start = len(rest) - len(rest.lstrip(b"\0"))
    with suppress(tarfile.HeaderError):
        second = tarfile.TarInfo.frombuf(bytes(rest[start : start + 512]), "utf-8", "replace")
        raise tarfile.ReadError(f"another archive with {shown(second.name)} follows its end")


def _tar_member(info: tarfile.TarInfo) -> TarMember:
    size_bytes = int(info.pax_headers.get("GNU.sparse.realsize", info.size))
    runs = cast("list[Range] | None", info.sparse)
    extents, stored_offset, end = [], info.offset_data, 0
    for offset, size in [(0, size_bytes)] if runs is None else runs:
        if size:
            if not end <= offset < offset + size <= size_bytes:
                raise tarfile.ReadError(f"the holes of {shown(info.name)} are invalid")
            extents.append(_Extent(offset, stored_offset, size))
            stored_offset, end = stored_offset + size, offset + size
    return TarMember(info.name, size_bytes, extents)


@contextmanager
def _zip_members(archive: Source, name: str) -> Iterator[list[Member]]:
    def pieces(info: zipfile.ZipInfo) -> Iterator[bytes]:
        with zipped.open(info) as file:
            yield from iter(partial(file.read, WINDOW_BYTES), b"")
            if file.tell() != info.file_size:
                raise EOFError(f"{shown(info.filename)} lacks its end")

    reader, members = _Reader(archive, name), []
    with zipfile.ZipFile(reader.file()) as zipped:
        reader.has_read_index = True
        _check_paths(name, "zip", zipped.namelist())
        for info in zipped.infolist():
            if info.is_dir():
                continue
            _check_readable(name, info)
            with zipped.open(info) as file:
                head = file.read(HEAD_BYTES)
            members.append(Member(_zip_path(info), info.file_size, head, partial(pieces, info)))
        yield members


def _zip_path(info: zipfile.ZipInfo) -> str:
    """macOS writes UTF-8 without saying so."""
    if not info.flag_bits & _ZIP_NAME_IS_UTF8:
        with suppress(UnicodeError):
            return info.filename.encode("cp437").decode()
    return info.filename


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
        raise _FileTreeError(
            f"{name} holds the files of a root file system, no disk.", _NAME_A_DISK
        )
    if "ova.xml" in tops:
        raise InvalidError(
            f"{name} is an XVA of XenServer, which stores its disks in pieces.",
            "Export the disk with `xe vdi-export uuid=UUID format=vhd filename=NEW`.",
        )
    if len(paths) > MEMBERS_MAX:
        raise _FileTreeError(
            f"The archive {name} has more than {MEMBERS_MAX} members, as a root file system has.",
            f"{_NAME_A_DISK} If this archive holds one, unpack it with `{UNPACK[kind]}`.",
        )


def _choose(name: str, kind: str, all_files: list[File], described: list[File]) -> File:
    """Returns the disk, or else the one file that may hold it."""
    files = [each for each in all_files if not each.is_ignored()]
    if described:
        # The descriptor has not named the others, so their size alone does not make them disks.
        others = [e for e in files if e not in described and (e.is_disk() or wrapping_of(e.head))]
        disks = described + [each for each in others if _may_hold_disk(each, SEARCHED_LAYERS)]
    elif len(files) == 1:
        # The refusal of another format names the way to the disk.
        disks = [e for e in files if e.may_be_disk() or e.size_bytes % 512 == 0 or is_other(e.head)]
    else:
        disks = [each for each in files if each.may_be_disk()]
        if len(disks) > 1:
            disks = [each for each in disks if _may_hold_disk(each, SEARCHED_LAYERS)]
        if not any(each.is_disk() or wrapping_of(each.head) for each in disks):
            disks = []
    if len(disks) == 1:
        return disks[0]
    if not disks:
        only = f", only {listed(all_files)}" if all_files else ""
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
    holds = (
        "holds" if all(each in described or each.is_disk() for each in disks) else "seems to hold"
    )
    raise InvalidError(
        f"The archive {name} {holds} {len(disks)} disks: {listed(disks)}.",
        f"Unpack it with `{UNPACK[kind]}`, and import each disk into a volume of its own.",
    )


def _may_hold_disk(file: File, layers: int) -> bool:
    """Looks into a packed file. One that cannot be searched may hold a disk."""
    if file.is_ignored() or not file.may_be_disk():
        return False
    wrapping = wrapping_of(file.head)
    if file.is_disk() or not wrapping or not layers:
        return True
    try:
        if wrapping in COMMANDS:
            return _may_hold_disk(_decompressed(file, wrapping), layers - 1)
        with _damage(file.path, wrapping), ExitStack() as stack:
            copy = staging.temporary_copy(shown(file.path), file.pieces())
            archive = stack.enter_context(closing(FileSource(copy, shown(file.path))))
            if wrapping == "tar":
                members = list(_tar_members(archive, file.path)[0])
            else:
                members = stack.enter_context(_zip_members(archive, file.path))
            return any(_may_hold_disk(each, min(1, layers - 1)) for each in files_of(members))
    except _FileTreeError:
        return False
    except (CorruptError, InvalidError):
        return True


def _decompressed(file: File, compression: str) -> File:
    def pieces() -> Iterator[bytes]:
        return decompressed(file.path, compression, file.pieces())

    head, size_bytes = b"", 0
    for piece in pieces():
        head += piece[: HEAD_BYTES - len(head)]
        size_bytes = min(size_bytes + len(piece), _MEASURED_BYTES_MAX)
        if size_bytes == _MEASURED_BYTES_MAX:
            break
    path = unwrapped_name(file.path) or file.path
    return File(path, [Member(path, size_bytes, head, pieces)])


@contextmanager
def _damage(name: str, kind: str) -> Iterator[None]:
    try:
        yield
    except ova.UncheckedError as error:
        raise InvalidError(
            f"The archive {name} cannot be checked, because {shown(str(error))}.",
            f"Copy it again. If it is known to be whole, unpack it with `{UNPACK[kind]}`, and "
            "import each disk into a volume of its own.",
        ) from None
    except (
        *(tarfile.TarError, zipfile.BadZipFile, zlib.error, EOFError),
        *(ValueError, IndexError, NotImplementedError, RecursionError),  # from invalid fields
    ) as error:
        reason = str(error).replace("File is not a zip file", "its directory is missing")
        raise CorruptError(
            f"The archive {name} is truncated or damaged: {shown(reason) or 'it ends early'}.",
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
