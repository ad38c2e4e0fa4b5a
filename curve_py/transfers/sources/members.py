"""The files in an archive, whatever its kind, and what their names and first bytes say of them.

A raw disk has no signature. So a file of whole sectors may be a disk, unless it is small or known
to be something else. Reading a member blocks.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass

from curve_py.transfers.sources.file_systems import HEAD_BYTES, content_of
from curve_py.transfers.sources.formats import image_of, is_no_disk, is_other, is_text, wrapping_of
from curve_py.transfers.sources.partitions import has_table

UNMARKED_DISK_BYTES_MIN = 64 << 10  # of a disk that neither its name nor a signature gives away
_TEXT_BYTES_MAX = 1 << 20  # from here on, whole sectors of text are a disk with a pattern
DISK_NAME = re.compile(
    r"(?i)\.(raw|img|dd|iso|qcow2?|vmdk|a?vhdx?|vdi|qed|hds|[ox]va)"
    r"(\.(gz|xz|lzma|zstd?|bz2|lz4|gpg|age|[0-9]+))*$"
)
MACOS_ATTRIBUTES = r"(^|/)\._[^/]*$"
# These may have a disk's name or signature: a kernel's first file system, and Hyper-V's firmware.
_NEVER_A_DISK = re.compile(rf"(?i){MACOS_ATTRIBUTES}|init(rd|ramfs)[^/]*$|\.vmgs$")
# The other files of a machine: kernels, firmware, saved state, settings and documents.
_COMPANION_NAME = re.compile(
    r"(?i)(^|[/._-])(vmlinu[xz]|[bz]*zimage|uimage|kernel|u-boot|(sea)?bios|ovmf|efi_?vars|nvram"
    r"|firmware)(?![a-z])[^/]*$"
    r"|\.(fd|rom|efi|dtb|vmem|vms[dns]|vm(rs|cx)|vsv|sav|scoreboard|ovf|mf|cert|sig|log|txt|md|pdf"
    r"|docx|xlsx|odt|jar)$"
)
# A program of EFI or Windows, kernels of x86, Arm and U-Boot, a device tree, firmware, documents.
_COMPANION = re.compile(
    rb"MZ|.{514}HdrS|.{56}ARMd|\x27\x05\x19\x56|\xd0\x0d\xfe\xed|.{40}_FVH"
    rb"|%PDF-|\x89PNG|\xff\xd8\xff|GIF8",
    re.DOTALL,
)
_FIRST_CHUNK = ".000000000"  # of a file that an OVA stores in several members


@dataclass(frozen=True, slots=True, eq=False)
class Member:
    path: str
    size_bytes: int
    head: bytes  # its first HEAD_BYTES
    pieces: Callable[[], Iterator[bytes]]  # its content, which raises in place of a damaged end


@dataclass(frozen=True, slots=True, eq=False)
class File:
    """One member, or all chunks of a file."""

    path: str
    members: list[Member]

    @property
    def size_bytes(self) -> int:
        return sum(each.size_bytes for each in self.members)

    @property
    def paths(self) -> list[str]:
        """Its own, and those of its chunks."""
        return [self.path, *(each.path for each in self.members)]

    @property
    def head(self) -> bytes:
        return self.members[0].head

    def pieces(self) -> Iterator[bytes]:
        for member in self.members:
            yield from member.pieces()

    def is_ignored(self) -> bool:
        return not self.size_bytes or bool(_NEVER_A_DISK.search(self.path))

    def is_disk(self) -> bool:
        head = self.head.ljust(HEAD_BYTES, b"\0")
        has_signature = image_of(head) or has_table(head) or content_of(head)
        return bool(has_signature or DISK_NAME.search(self.path))

    def may_be_disk(self) -> bool:
        """Whether it may be a disk. A packed or encrypted member counts, since it may hold one."""
        if self.is_disk() or wrapping_of(self.head):
            return True
        if _COMPANION_NAME.search(self.path) or _COMPANION.match(self.head):
            return False
        if is_other(self.head):
            return not is_no_disk(self.head)
        size_bytes_min = _TEXT_BYTES_MAX if is_text(self.head) else UNMARKED_DISK_BYTES_MIN
        return self.size_bytes % 512 == 0 and self.size_bytes >= size_bytes_min


def files_of(members: Iterable[Member]) -> list[File]:
    """Raises EOFError for a chunk after a missing one."""
    files: list[File] = []
    chunks: list[Member] = []  # of the last file, if it has chunks
    for each in members:
        if chunks and each.path == f"{files[-1].path}.{len(chunks):09}":
            chunks.append(each)
        elif re.search(r"\.(?!0{9})0[0-9]{8}$", each.path):
            raise EOFError(f"it lacks the chunk before {each.path}")
        else:
            files.append(File(each.path.removesuffix(_FIRST_CHUNK), [each]))
            chunks = files[-1].members if each.path.endswith(_FIRST_CHUNK) else []
    return files


def shown(path: str) -> str:
    return "".join(each if each.isprintable() and each != "`" else "?" for each in path[:200])


def listed(files: Sequence[File]) -> str:
    names = [shown(each.path) for each in files[:5]]
    return ", ".join([*names, "..."] if len(files) > 5 else names)
