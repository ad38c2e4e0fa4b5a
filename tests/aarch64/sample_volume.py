"""Writes of many sizes, most of them not aligned to 16 KiB, and the volume that they leave."""

from __future__ import annotations

import random

from curve_py.base.types import SECTOR_BYTES

VOLUME_BYTES = 16 << 20


def sample_writes(seed: int) -> list[tuple[int, bytes]]:
    """Returns offsets and data."""
    chance = random.Random(seed)
    sizes = [sectors * SECTOR_BYTES for sectors in (256, 67, 16, 5, 3, 1) for _ in range(6)]
    return [
        (chance.randrange(0, VOLUME_BYTES - size, SECTOR_BYTES), chance.randbytes(size))
        for size in sizes
    ]


def wrong_sectors(content: bytes, writes: list[tuple[int, bytes]]) -> list[int]:
    """Returns the offsets at which `content` is not what the writes leave in an empty volume."""
    expected = bytearray(VOLUME_BYTES)
    for offset_bytes, data in writes:
        expected[offset_bytes : offset_bytes + len(data)] = data
    offsets = range(0, VOLUME_BYTES, SECTOR_BYTES)
    return [o for o in offsets if content[o : o + SECTOR_BYTES] != expected[o : o + SECTOR_BYTES]]
