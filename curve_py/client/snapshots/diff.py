"""Turns the block status of a snapshot into a list of ranges, for both clients.

The chunkservers answer with one bit per sector. A `RangeScan` says which window of the snapshot to
ask for next and merges the answers, so its memory does not depend on the snapshot's size. It does
no I/O itself.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from curve_py.base.types import SECTOR_BYTES
from curve_py.client.core.calls import Operation
from curve_py.client.snapshots import operations as snapshot_operations
from curve_py.errors import InvalidError, NotFoundError
from curve_py.parsing.sizes import round_to_sectors
from curve_py.records.snapshots import SnapshotInfo

Range = tuple[int, int]  # offset and length, in bytes
WINDOW_BYTES = 16 * 1024**3  # enough chunks to keep the connections busy, in a bitmap of 512 KiB
_RUN = re.compile("1+")
_STEP_BYTES = 512  # of a bitmap
_EMPTY_STEP = bytes(_STEP_BYTES)


def look_up(name: str, base: str | None) -> Operation[list[SnapshotInfo]]:
    """Returns the snapshot, followed by the base if there is one."""
    snapshot = yield from snapshot_operations.get(name)
    if base is None:
        return [snapshot]
    other = yield from snapshot_operations.get(base)
    if other.volume_id != snapshot.volume_id:
        raise InvalidError(
            f"'{base}' and '{name}' are snapshots of different volumes.",
            "Compare two snapshots of one volume, or give no base to list the allocated ranges.",
        )
    return [snapshot, other]


def check_opened(snapshot: SnapshotInfo, opened_id: int) -> None:
    """Raises NotFoundError if another snapshot took the name between the look-up and the attach."""
    if opened_id != snapshot.snapshot_id:
        raise NotFoundError(f"Snapshot '{snapshot.name}' was replaced meanwhile.", "Try again.")


def bit_runs(bitmap: bytes) -> Iterator[tuple[int, int]]:
    """Yields the first bit and the end of each run of ones. Two runs may touch."""
    if bitmap == bytes(len(bitmap)):
        return
    for at in range(0, len(bitmap), _STEP_BYTES):
        if not bitmap.startswith(_EMPTY_STEP, at):
            bits = f"{int.from_bytes(bitmap[at : at + _STEP_BYTES], 'little'):b}"[::-1]
            yield from ((8 * at + run.start(), 8 * at + run.end()) for run in _RUN.finditer(bits))


class RangeScan:
    """A position in a snapshot. Call `take` with the bitmap of each of the `windows` in turn."""

    def __init__(self, size_bytes: int, offset: int, base: SnapshotInfo | None = None) -> None:
        if not 0 <= offset <= size_bytes:
            raise InvalidError(
                f"Offset {offset} is outside the snapshot.", f"Give one from 0 to {size_bytes}."
            )
        self._size_bytes = size_bytes
        self._base_id = base.snapshot_id if base else 0
        self._common_bytes = min(round_to_sectors(base.size_bytes), size_bytes) if base else 0
        # If the base ends inside a sector, and the snapshot goes on, that sector has changed.
        is_grown = base is not None and base.size_bytes < self._common_bytes
        self._split_end = self._common_bytes if is_grown else 0
        self._first = offset if offset == size_bytes else offset - offset % SECTOR_BYTES
        self._start = self._end = 0  # of the last range, which the next window may continue

    def windows(self) -> Iterator[Range]:
        middle = max(self._first, self._common_bytes)
        for start, end in (self._first, middle), (middle, self._size_bytes):
            for offset in range(start, end, WINDOW_BYTES):
                yield offset, min(WINDOW_BYTES, end - offset)

    def base_of(self, window: Range) -> int:
        """The `changed_since` for a window. Beyond the base's end, all data counts as changed.

        The chunkservers compare layers, and know no sizes. After a restore of the metadata has
        undone a resize, a base's layers can hold data that no reader of the base has seen.
        """
        return self._base_id if window[0] < self._common_bytes else 0

    def take(self, window: Range, bitmap: bytes) -> Iterator[Range]:
        """Yields the ranges that are complete with this window."""
        offset, length = window
        if offset + length == self._split_end:
            last_bit = 1 << (length - 1) // SECTOR_BYTES % 8
            bitmap = bitmap[:-1] + bytes([bitmap[-1] | last_bit])
        for first, end in bit_runs(bitmap):
            start = offset + first * SECTOR_BYTES
            if start != self._end:
                yield from self._finish_range()
                self._start = start
            self._end = min(offset + end * SECTOR_BYTES, self._size_bytes)
        if self._end < offset + length or self._end == self._size_bytes:
            yield from self._finish_range()

    def _finish_range(self) -> Iterator[Range]:
        if self._start < self._end:
            yield self._start, self._end - self._start
        self._start = self._end
