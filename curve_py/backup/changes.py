"""Finds the blocks of a volume or a snapshot that have data, or that differ from a base.

Calls block and raise CurveError.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Protocol

from curve_py.backup.documents import SEGMENT_BYTES, WINDOW_BLOCKS
from curve_py.backup.parallel import Throttle
from curve_py.base.types import SECTOR_BYTES

_STRETCH_SEGMENTS = 16


class Snapshot(Protocol):
    """The calls of an open `Volume` that a backup needs."""

    def block_status(self, offset: int, size: int, *, changed_since: int = 0) -> bytes: ...
    def readinto(self, offset: int, buffer: memoryview) -> int: ...


@dataclass(frozen=True, slots=True)
class Changes:
    snapshot: Snapshot
    size_bytes: int
    throttle: Throttle
    base_id: int = 0  # the base snapshot; without one, all allocated blocks count
    base_bytes: int = 0

    def candidates(self, first: int = 0) -> Iterator[int]:
        """Yields the numbers of the segments from `first` on, without long unchanged stretches."""
        numbers = range(first, -(-self.size_bytes // SEGMENT_BYTES))
        for at in range(0, len(numbers), _STRETCH_SEGMENTS):
            self.throttle.admit()
            stretch = numbers[at : at + _STRETCH_SEGMENTS]
            start, end = stretch.start * SEGMENT_BYTES, stretch.stop * SEGMENT_BYTES
            bitmap = self.sectors(start, min(end, self.size_bytes) - start)
            if bitmap != bytes(len(bitmap)):
                yield from stretch

    def masks(self, number: int) -> dict[int, int]:
        """Returns the changed blocks of one segment, as a mask for each window."""
        self.throttle.admit()
        offset = number * SEGMENT_BYTES
        bitmap = self.sectors(offset, min(SEGMENT_BYTES, self.size_bytes - offset)).rstrip(b"\0")
        masks: dict[int, int] = {}
        # The 16 sectors of a block are two bytes of the bitmap.
        for block, sectors in enumerate(memoryview(bitmap + bytes(len(bitmap) % 2)).cast("H")):
            if sectors:
                window = block // WINDOW_BLOCKS
                masks[window] = masks.get(window, 0) | 1 << block % WINDOW_BLOCKS
        return masks

    def sectors(self, offset: int, size: int) -> bytes:
        """The base's backup has nothing beyond the base's end, even where its layers have data."""
        status, common = self.snapshot.block_status, self.base_bytes - offset
        if not 0 < common < size:
            return status(offset, size, changed_since=self.base_id if common > 0 else 0)
        changed = int.from_bytes(status(offset, size, changed_since=self.base_id), "little")
        allocated, shift = status(offset, size), common // SECTOR_BYTES
        beyond = int.from_bytes(allocated, "little") >> shift << shift
        return (changed | beyond).to_bytes(len(allocated), "little")
