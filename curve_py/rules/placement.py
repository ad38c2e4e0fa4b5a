"""Volume offset -> chunk -> region -> copyset, bit for bit as native/base/placement.h.

Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterator

CHUNK_BYTES = 16 * 1024**2
_MASK = (1 << 64) - 1


def mix64(value: int) -> int:
    """The finalizer of splitmix64 (Steele, Lea, Flood 2014)."""
    value = (value + 0x9E3779B97F4A7C15) & _MASK
    value = ((value ^ (value >> 30)) * 0xBF58476D1CE4E5B9) & _MASK
    value = ((value ^ (value >> 27)) * 0x94D049BB133111EB) & _MASK
    return value ^ (value >> 31)


def chunk_of(offset_bytes: int, stripe_unit_bytes: int, stripe_count: int) -> int:
    """Index of the chunk that holds this byte of a volume."""
    unit = offset_bytes // stripe_unit_bytes
    row, column = divmod(unit, stripe_count)
    return row // (CHUNK_BYTES // stripe_unit_bytes) * stripe_count + column


def volume_ranges(
    chunk: int, offset_bytes: int, size_bytes: int, stripe_unit_bytes: int, stripe_count: int
) -> Iterator[tuple[int, int]]:
    """The offsets and lengths in the volume of a range of one chunk."""
    end = min(offset_bytes + size_bytes, CHUNK_BYTES)
    while offset_bytes < end:
        row, within = divmod(chunk // stripe_count * CHUNK_BYTES + offset_bytes, stripe_unit_bytes)
        length = min(end - offset_bytes, stripe_unit_bytes - within)
        yield (row * stripe_count + chunk % stripe_count) * stripe_unit_bytes + within, length
        offset_bytes += length


def region_of(chunk: int, stripe_count: int, region_chunks: int) -> int:
    """The region of a chunk: so many neighbours of one column of stripes, in one copyset."""
    row, column = divmod(chunk, stripe_count)
    return row // region_chunks * stripe_count + column


def copyset_index(placement_id: int, region: int, copysets: int) -> int:
    """Index of the region's copyset in its pool; `copysets` is a power of two."""
    return mix64(mix64(placement_id) ^ region) & (copysets - 1)
