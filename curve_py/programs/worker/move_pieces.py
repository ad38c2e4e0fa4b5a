"""Finds what a move must copy of one snapshot, and cuts that into pieces.

Invariants: the requests to the stores follow the chunks that have changed, and not the volume's
size. Above a snapshot, the target is written only where the source was, so that it takes the same
space and has the same diffs. Calls block and raise CurveError.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from curve_py.backup.blocks import WINDOW_BYTES, Range
from curve_py.backup.changes import Changes
from curve_py.backup.parallel import in_order
from curve_py.base.types import CHUNK_BYTES, SECTOR_BYTES
from curve_py.client import Volume
from curve_py.client.snapshots.diff import bit_runs

_SMALL_BYTES = 64 * 1024
_REQUEST_BYTES = 48 * 1024  # a further read and write cost about as much as so much data
_GAP_BYTES_MAX = 32 * 1024  # between two writes that share a read
_WRITES_MAX = 8  # of one piece, which sends them one after the other
_SCAN_CHUNKS = 16  # in one request for the bits of sectors
_WINDOW_SECTORS = WINDOW_BYTES // SECTOR_BYTES
_CHUNK_BITMAP_BYTES = CHUNK_BYTES // SECTOR_BYTES // 8


class Chunk(NamedTuple):
    """CHUNK_BYTES of the volume, with one bit for each sector."""

    offset: int
    changed: int
    allocated: int

    @property
    def data_bytes(self) -> int:
        """What it counts for in the progress."""
        return (self.changed & self.allocated).bit_count() * SECTOR_BYTES

    @property
    def cost(self) -> int:
        """About as many bytes as could be copied in the same time in large pieces."""
        run_count = (self.changed & ~(self.changed << 1)).bit_count()
        return self.data_bytes + run_count * _REQUEST_BYTES


class Piece(NamedTuple):
    """A range to read, within one window, and the parts of it to write. Without any, it is a range
    to discard.
    """

    offset: int
    size: int
    writes: tuple[Range, ...] = ()
    changed_bytes: int = 0  # for the progress; it may stand for the other pieces of its window too

    @property
    def written_bytes(self) -> int:
        return sum(size for _, size in self.writes)

    @property
    def done_bytes(self) -> int:
        """The target is complete below it, once this piece and the earlier ones are."""
        # A chunk's discards come before its data.
        end = self.offset + self.size if self.writes else self.offset
        return end - end % CHUNK_BYTES

    def is_small(self) -> bool:
        return (self.written_bytes or self.size) <= _SMALL_BYTES


def changed_chunks(source: Volume, changes: Changes, offset_bytes: int = 0) -> Iterator[Chunk]:
    """In order, from the one that has this offset. `changes` are those of `source`."""

    def scan(span: Range) -> list[Chunk]:
        changes.throttle.admit()
        offset, size = span
        changed = allocated = changes.sectors(offset, size)
        if offset < changes.base_bytes:
            allocated = source.block_status(offset, size)
        chunks = []
        for at in range(0, len(changed), _CHUNK_BITMAP_BYTES):
            part = slice(at, at + _CHUNK_BITMAP_BYTES)
            bits = (int.from_bytes(each[part], "little") for each in (changed, allocated))
            chunks.append(Chunk(offset + 8 * at * SECTOR_BYTES, *bits))
        return [each for each in chunks if each.changed]

    for found in in_order(scan, _spans(source, changes, offset_bytes), is_small=lambda _: True):
        yield from found


def _spans(source: Volume, changes: Changes, offset_bytes: int) -> Iterator[Range]:
    """Runs of chunks that may have changes. Beyond the base's end, all data counts."""
    first, size_bytes = offset_bytes - offset_bytes % CHUNK_BYTES, changes.size_bytes
    common_bytes, marks = min(changes.base_bytes, size_bytes), 0

    def marked(start: int, end: int, base_id: int) -> int:
        bitmap = source.chunk_status(start, end - start, changed_since=base_id)
        return int.from_bytes(bitmap, "little") << (start - first) // CHUNK_BYTES

    if first < common_bytes:
        end = min(common_bytes + -common_bytes % CHUNK_BYTES, size_bytes)
        marks |= marked(first, end, changes.base_id)
    if common_bytes < size_bytes:
        marks |= marked(max(first, common_bytes - common_bytes % CHUNK_BYTES), size_bytes, 0)
    for start, end in _runs(marks):
        for at in range(start, end, _SCAN_CHUNKS):
            offset = first + at * CHUNK_BYTES
            yield offset, min(min(_SCAN_CHUNKS, end - at) * CHUNK_BYTES, size_bytes - offset)


def _runs(bits: int) -> Iterator[tuple[int, int]]:
    return bit_runs(bits.to_bytes(-(-bits.bit_length() // 8), "little"))


def pieces_of(chunks: Iterable[Chunk], size_bytes: int, *, is_flat: bool) -> Iterator[Piece]:
    """A flat target has no twin, so it may get unchanged data again to save requests."""

    def ranges(start: int, bits: int) -> list[Range]:
        found = ((start + a * SECTOR_BYTES, start + b * SECTOR_BYTES) for a, b in _runs(bits))
        return [(at, min(end, size_bytes) - at) for at, end in found]

    for start, changed, allocated in chunks:
        yield from (Piece(*each) for each in ranges(start, changed & ~allocated))
        for window in range(start, start + CHUNK_BYTES, WINDOW_BYTES):
            shift, mask = (window - start) // SECTOR_BYTES, (1 << _WINDOW_SECTORS) - 1
            if wanted := (changed & allocated) >> shift & mask:
                writes = ranges(window, wanted)
                if is_flat and len(writes) > 1:
                    writes = min(writes, ranges(window, allocated >> shift & mask), key=_cost)
                *earlier, last = _sharing_reads(writes)
                yield from earlier
                yield last._replace(changed_bytes=wanted.bit_count() * SECTOR_BYTES)


def _cost(ranges: list[Range]) -> int:
    return sum(size + _REQUEST_BYTES for _, size in ranges)


def _sharing_reads(writes: list[Range]) -> Iterator[Piece]:
    groups: list[list[Range]] = []
    end = 0
    for offset, size in writes:
        if not groups or len(groups[-1]) == _WRITES_MAX or offset > end + _GAP_BYTES_MAX:
            groups.append([])
        groups[-1].append((offset, size))
        end = offset + size
    for group in groups:
        first = group[0][0]
        yield Piece(first, sum(group[-1]) - first, tuple(group))
