"""The pieces into which a move cuts a chunk's changes."""

from __future__ import annotations

import random

import pytest

from curve_py.base.types import CHUNK_BYTES, SECTOR_BYTES
from curve_py.programs.worker.move_pieces import Chunk, pieces_of

SECTORS = CHUNK_BYTES // SECTOR_BYTES
ALL = (1 << SECTORS) - 1


def scattered(count, seed):
    return sum(1 << each for each in random.Random(seed).sample(range(SECTORS), count))


def bits_of(ranges):
    return sum(((1 << size // SECTOR_BYTES) - 1) << at // SECTOR_BYTES for at, size in ranges)


@pytest.mark.parametrize("count", [1, SECTORS // 10, SECTORS // 2, SECTORS])
def test_above_a_snapshot_only_changed_sectors_are_written(count):
    chunk = Chunk(0, scattered(count, 1), ALL ^ scattered(100, 2))
    pieces = list(pieces_of([chunk], CHUNK_BYTES, is_flat=False))
    assert bits_of(w for each in pieces for w in each.writes) == chunk.changed & chunk.allocated
    discards = ((each.offset, each.size) for each in pieces if not each.writes)
    assert bits_of(discards) == chunk.changed & ~chunk.allocated
    assert sum(each.changed_bytes for each in pieces) == chunk.data_bytes
    for each in pieces:
        assert not bits_of(each.writes) & ~bits_of([(each.offset, each.size)])


def test_near_writes_share_a_read():
    pieces = list(pieces_of([Chunk(0, scattered(SECTORS // 4, 1), ALL)], 2**40, is_flat=False))
    assert 4 * len(pieces) < sum(len(each.writes) for each in pieces)


def test_a_flat_target_gets_dense_changes_in_whole_windows_and_nothing_unallocated():
    chunk = Chunk(0, scattered(SECTORS // 4, 1) >> 1, ALL >> 1)
    pieces = list(pieces_of([chunk], CHUNK_BYTES, is_flat=True))
    assert len(pieces) == 16
    assert bits_of(w for each in pieces for w in each.writes) == chunk.allocated
