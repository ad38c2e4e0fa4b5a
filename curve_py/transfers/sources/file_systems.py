"""Reads from the first bytes of a file system or container how large it is.

The fields are those of each format's public specification. blkid knows these formats too, but it
needs a local file, and gives their sizes only since util-linux 2.39. A short signature counts only
with plausible fields beside it, so that other data is not mistaken for it. Pure, any thread.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from typing import Literal, NamedTuple

HEAD_BYTES = 68 << 10  # the superblock of Btrfs ends here
_SECTORS = (512, 1024, 2048, 4096)


class Content(NamedTuple):
    what: str
    size_bytes: int
    is_exact: bool = True  # otherwise it is at least so large, and fills the rest of its device


def content_of(head: bytes) -> Content | None:
    """`head` has HEAD_BYTES. The first signature wins, as a later one may be left from before."""
    for what, size_of in _FORMATS.items():
        if size_bytes := size_of(head):
            return Content(what, size_bytes, is_exact=size_of is not _luks)
    return None


def number(data: bytes, offset: int, size: int, order: Literal["little", "big"] = "little") -> int:
    return int.from_bytes(data[offset : offset + size], order)


def iso_bytes(head: bytes) -> int:
    if not head.startswith(b"\1CD001\1", 32768):
        return 0
    return number(head, 32768 + 80, 4) * number(head, 32768 + 128, 2)


def _xfs(head: bytes) -> int:
    block_bytes = number(head, 4, 4, "big")
    if not head.startswith(b"XFSB") or block_bytes != 1 << head[120]:
        return 0
    return block_bytes * number(head, 8, 8, "big")


def _luks(head: bytes) -> int:
    """The header says where the data begins, but seldom where it ends."""
    if head.startswith(b"LUKS\xba\xbe\0\1"):
        return 512 * number(head, 104, 4, "big")
    if head.startswith(b"LUKS\xba\xbe\0\2"):
        with suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
            segments = json.loads(head[4096:].partition(b"\0")[0])["segments"].values()
            return max(int(s["offset"]) + int(s["size"].replace("dynamic", "0")) for s in segments)
        return number(head, 8, 8, "big")  # of the header itself
    return 0


def _squashfs(head: bytes) -> int:
    if not head.startswith(b"hsqs") or number(head, 28, 2) != 4:
        return 0
    return number(head, 40, 8)


def _ntfs(head: bytes) -> int:
    if not head.startswith(b"NTFS    ", 3):
        return 0
    return number(head, 11, 2) * number(head, 40, 8)


def _exfat(head: bytes) -> int:
    if not head.startswith(b"EXFAT   ", 3) or not 9 <= head[108] <= 12:
        return 0
    return number(head, 72, 8) << head[108]


def _fat(head: bytes) -> int:
    has_name = head.startswith(b"FAT", 54) or head.startswith(b"FAT32", 82)
    is_fat = has_name and number(head, 11, 2) in _SECTORS and head.startswith(b"\x55\xaa", 510)
    if not is_fat:
        return 0
    return number(head, 11, 2) * (number(head, 19, 2) or number(head, 32, 4))


def _lvm(head: bytes) -> int:
    for at in range(0, 2048, 512):
        if head.startswith(b"LABELONE", at) and head.startswith(b"LVM2 001", at + 24):
            return number(head, at + number(head, at + 20, 4) + 32, 8)
    return 0


def _ext(head: bytes) -> int:
    block = head[1024:2048]
    shift, revision = number(block, 24, 4), number(block, 76, 4)
    if not block.startswith(b"\x53\xef", 56) or shift > 6 or revision > 1:
        return 0
    high = number(block, 336, 4) if number(block, 96, 4) & 0x80 else 0  # the feature 64bit
    return (high << 32 | number(block, 4, 4)) << 10 + shift


def _erofs(head: bytes) -> int:
    is_erofs = head.startswith(b"\xe2\xe1\xf5\xe0", 1024) and 9 <= head[1036] <= 16
    return number(head, 1060, 4) << head[1036] if is_erofs else 0


def _swap(head: bytes) -> int:
    if number(head, 1024, 4) != 1:  # the version
        return 0
    for page_bytes in (4096, 16384, 65536):
        if head.startswith(b"SWAPSPACE2", page_bytes - 10):
            return page_bytes * (number(head, 1028, 4) + 1)
    return 0


def _btrfs(head: bytes) -> int:
    """The size of this device, for the file system may have several."""
    if not head.startswith(b"_BHRfS_M", 65536 + 64):
        return 0
    return number(head, 65536 + 209, 8)


_FORMATS: dict[str, Callable[[bytes], int]] = {
    "XFS file system": _xfs,
    "LUKS container": _luks,
    "SquashFS file system": _squashfs,
    "NTFS file system": _ntfs,
    "exFAT file system": _exfat,
    "FAT file system": _fat,
    "LVM physical volume": _lvm,
    "ext4 file system": _ext,
    "EROFS file system": _erofs,
    "swap area": _swap,
    "ISO 9660 file system": iso_bytes,
    "Btrfs file system": _btrfs,
}
