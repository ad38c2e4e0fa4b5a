"""Refuses an image whose content shows that it is only a part of a disk.

A raw disk has no length of its own, so a broken download or the first file of a split image looks
like a smaller disk, and stays so when it is compressed or converted. Only its partition table or
file system tells. Invariant: an image that has lost only unused space at its end is accepted, also
without the second copy of its GPT, and so is a whole member of a RAID, although it may begin with
the table or file system of the larger array. Calls block and raise CurveError.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterator
from contextlib import suppress

from curve_py.base.types import SECTOR_BYTES, SMALL_SECTOR_BYTES
from curve_py.errors import CorruptError
from curve_py.parsing.sizes import format_size
from curve_py.transfers.sources.file_systems import HEAD_BYTES, content_of, iso_bytes, number
from curve_py.transfers.sources.formats import JOIN, refusal
from curve_py.transfers.sources.partitions import (
    Partition,
    gpt_header_sector,
    partitions_of,
    read_padded,
)
from curve_py.transfers.sources.source import Source

_CYLINDER_BYTES_MAX = 255 * 63 * 512
_GRAIN_BYTES = 64 << 10
_MD_MAGIC = 0xA92B4EFC
_MD_RESERVED_BYTES = 64 << 10  # for metadata 0.90, and aligned to this size
# A compressed grain of a VMDK: its sector, a multiple of 128; its size; and a header of zlib.
_GRAIN = re.compile(rb"(?=[\0\x80].{4}\0{3}..[\0\1]\0\x78[\x01\x5e\x9c\xda])", re.DOTALL)


def check_whole(disk: Source, name: str, image_format: str, given: str) -> None:
    """`given` is the user's format. Without it, a file is raw only because it has no signature."""
    parts = list(_parts(disk))
    last = max(parts, key=lambda each: each.end, default=None)
    if last and last.end > disk.size_bytes and not _is_raid_member(disk, parts):
        resize = "qemu-img resize -f raw IMAGE"
        if image_format != "raw":  # QEMU cannot resize most formats
            resize = "qemu-img convert -O qcow2 IMAGE NEW && qemu-img resize NEW"
        raise CorruptError(
            f"The image {name} is only a part of a disk: its {last.what} reaches "
            f"{format_size(last.end - disk.size_bytes)} beyond its end.",
            "Copy it again, or join its parts if it is split. Only if the missing part is known to "
            f"be unused, extend the image with `{resize} {last.end}`.",
        )
    is_unmarked = image_format == "raw" and not given and not parts
    if is_unmarked and (whole := _cut_from(disk)) and not _is_raid_member(disk, parts):
        raise refusal(name, f"a later part of {whole}", JOIN)


def _parts(disk: Source) -> Iterator[Partition]:
    """What the disk must hold."""
    head = read_padded(disk, 0, HEAD_BYTES)
    # A partition table is newer than a file system that began at the same place.
    partitions, iso_end = sorted(partitions_of(disk, head)), iso_bytes(head)
    if not partitions and (content := content_of(head)):
        yield Partition(0, content.size_bytes, content.what)
    if partitions and iso_end:
        yield Partition(0, iso_end, "ISO 9660 file system")
    for each in partitions:
        # A hybrid ISO rounds its partition up to a cylinder, and a copy may lack that padding.
        if each.start < iso_end and each.end <= iso_end + _CYLINDER_BYTES_MAX:
            continue
        is_cut = each.end > disk.size_bytes
        content = content_of(read_padded(disk, each.start, HEAD_BYTES)) if is_cut else None
        # A shrunk file system need not fill its partition, and that of a RAID may exceed it.
        if content and content.is_exact and (end := each.start + content.size_bytes) <= each.end:
            yield Partition(each.start, end, f"{content.what} in {each.what}")
        else:
            yield each


def _is_raid_member(disk: Source, parts: list[Partition]) -> bool:
    """Whether the disk ends with a RAID's superblock: of mdadm 1.0 or 0.90, Intel, or DDF."""
    size_bytes, reserved = disk.size_bytes, _MD_RESERVED_BYTES
    if size_bytes < 2 * reserved:
        return False
    at = (size_bytes - 8192) // 4096 * 4096
    block = read_padded(disk, at, 512)
    if number(block, 0, 4) == _MD_MAGIC and 512 * number(block, 144, 8) == at:
        return True
    # The others do not state their own place, so they may be the end of a partition.
    if any(each.start and abs(each.end - size_bytes) < 2 * reserved for each in parts):
        return False
    old = read_padded(disk, size_bytes // reserved * reserved - reserved, 4)
    tail = read_padded(disk, size_bytes - 1024, 1024)
    return (
        _MD_MAGIC in (number(old, 0, 4), number(old, 0, 4, "big"))
        or tail.startswith(b"Intel Raid ISM Cfg Sig. ")
        or tail.startswith(b"\xde\x11\xde\x11", 512)
    )


def _cut_from(disk: Source) -> str:
    """What the file is the middle or the end of; empty if nothing shows that."""
    tail = read_padded(disk, max(0, disk.size_bytes - SECTOR_BYTES), SECTOR_BYTES)
    if tail.startswith(b"KDMV", -1024) or _has_grain(read_padded(disk, 0, 3 * _GRAIN_BYTES)):
        return "a VMDK image, such as a chunk of an OVA"
    for size in (SMALL_SECTOR_BYTES, SECTOR_BYTES):
        if size * gpt_header_sector(tail[-size:]) >= disk.size_bytes > size:
            return "a disk with a GPT"
    return ""


def _has_grain(data: bytes) -> bool:
    for found in _GRAIN.finditer(data):
        start, inflater = found.start() + 12, zlib.decompressobj()
        stream = data[start : start + number(data, start - 4, 4)]
        with suppress(zlib.error):
            if len(inflater.decompress(stream, _GRAIN_BYTES + 1)) == _GRAIN_BYTES and inflater.eof:
                return True
    return False
