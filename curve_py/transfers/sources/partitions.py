"""Reads the partition table of a disk image: a GPT, or an MBR with its logical partitions.

A table that Linux would ignore gives no partitions. An MBR does not state its sector size, and is
read with the smallest. Calls block.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator
from typing import NamedTuple

from curve_py.base.types import SECTOR_BYTES, SMALL_SECTOR_BYTES
from curve_py.transfers.sources.source import Source

_MBR_ENTRY = struct.Struct("<B3xB3xII")  # boot flag, type, first sector, count of sectors
_PROTECTIVE, _EXTENDED = 0xEE, (0x05, 0x0F, 0x85)
_LOGICAL_MAX = 128
# The header's size and checksum, its own sector, the entries' sector, count, size and checksum.
_GPT = struct.Struct("<12xII4xQ40xQIII")
_GPT_ENTRY = struct.Struct("<16s16xQQ")  # type, first and last sector
_GPT_ENTRIES_BYTES_MAX = 1 << 20


class Partition(NamedTuple):
    start: int  # in bytes, like the next
    end: int
    what: str


def read_padded(disk: Source, offset: int, size: int) -> bytes:
    """Has zeros for what lies beyond the end."""
    inside = min(size, disk.size_bytes - offset)
    return (bytes(disk.read(offset, inside)) if inside > 0 else b"").ljust(size, b"\0")


def partitions_of(disk: Source, head: bytes) -> list[Partition]:
    """`head` has the disk's first two sectors of 4 KiB."""
    entries = _mbr_entries(head)
    if any(kind == _PROTECTIVE for kind, _, _ in entries):
        sizes = (SMALL_SECTOR_BYTES, SECTOR_BYTES)
        return [each for size in sizes for each in _of_gpt(disk, head[size : 2 * size], size)]
    found: list[Partition] = []
    for number, (kind, start, size) in enumerate(entries, 1):
        if kind in _EXTENDED:
            found += _logical(disk, start)
        elif kind and size:
            found.append(Partition(start, start + size, f"partition {number}"))
    return found


def has_table(head: bytes) -> bool:
    """A GPT has an MBR too. The header of a Linux kernel only resembles one."""
    has_entry = any(kind and size for kind, _, size in _mbr_entries(head))
    return has_entry and not head.startswith(b"HdrS", 514)


def gpt_header_sector(sector: bytes) -> int:
    """The number of the sector for which this GPT header was written; 0 if it is no such header."""
    size, checksum, own, *_ = _GPT.unpack_from(sector)
    is_intact = zlib.crc32(sector[:16] + bytes(4) + sector[20:size]) == checksum
    return own if sector.startswith(b"EFI PART") and is_intact else 0


def _mbr_entries(sector: bytes) -> list[tuple[int, int, int]]:
    """The type, offset and size of each. The boot sector of a file system has code here."""
    entries = list(_MBR_ENTRY.iter_unpack(sector[446:510]))
    if not sector.startswith(b"\x55\xaa", 510) or any(each[0] & 0x7F for each in entries):
        return []
    return [(kind, 512 * first, 512 * count) for _, kind, first, count in entries]


def _logical(disk: Source, extended_start: int) -> Iterator[Partition]:
    at = extended_start
    for number in range(5, 5 + _LOGICAL_MAX):
        yield Partition(at, at + 512, "extended partition")
        entries = _mbr_entries(read_padded(disk, at, 512))
        for kind, start, size in entries[:1]:
            if kind and size and kind not in _EXTENDED:
                yield Partition(at + start, at + start + size, f"partition {number}")
        links = [extended_start + start for kind, start, _ in entries if kind in _EXTENDED]
        if not links or links[0] == at:
            return
        at = links[0]


def _of_gpt(disk: Source, header: bytes, sector_bytes: int) -> Iterator[Partition]:
    first, count, entry_bytes, checksum = _GPT.unpack_from(header)[3:]
    start, size = first * sector_bytes, count * entry_bytes
    if gpt_header_sector(header) != 1 or entry_bytes < 128 or size > _GPT_ENTRIES_BYTES_MAX:
        return
    yield Partition(start, start + size, "partition table")
    entries = read_padded(disk, start, size)
    for index in range(count if zlib.crc32(entries) == checksum else 0):
        kind, first, last = _GPT_ENTRY.unpack_from(entries, index * entry_bytes)
        if any(kind):
            yield Partition(
                first * sector_bytes, (last + 1) * sector_bytes, f"partition {index + 1}"
            )
