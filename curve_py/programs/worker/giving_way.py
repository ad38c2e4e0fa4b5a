"""When the copy of a moving volume rests, so that the volume's users keep most of their rate."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import TypeVar

# The job copies for a moment, and then rests up to this many times as long. A volume that seldom
# waits for the stores loses little by the copy, so below _FULL_LOAD the rests shrink with its load.
_REST_FACTOR = 14
_FULL_LOAD = 0.25  # what one reader at depth 1 causes
_BURST_SECONDS = 0.05
_UNRESTED_SECONDS = 0.3  # at the start of each snapshot, so that a short round stays short

_Item = TypeVar("_Item")


class Resting:
    """Decides which copies may rest. A round holds what was written during the one before it, so
    it may rest only if it costs at most half as much. Once one has not, none rests any more,
    because the small round that follows it would let the next one grow again.
    """

    def __init__(self) -> None:
        self._snapshot_id, self._cost, self._is_allowed = 0, 0, True

    def allows(self, snapshot_id: int, cost: int, *, is_round: bool) -> bool:
        """A round that is resumed keeps its answer."""
        if not is_round:
            return True
        if snapshot_id != self._snapshot_id:
            self._is_allowed &= not self._snapshot_id or 2 * cost <= self._cost
            self._snapshot_id, self._cost = snapshot_id, cost
        return self._is_allowed


class Pace:
    """Cuts a copy into bursts with rests between them, while it gives way to the volume's users."""

    def __init__(self, load: float) -> None:
        self.load = load  # the volume's mean requests in flight
        self._began_at = self._burst_at = time.monotonic()
        self._rested_seconds = 0.0
        self._is_done = False

    @property
    def busy_seconds(self) -> float:
        return time.monotonic() - self._began_at - self._rested_seconds

    @property
    def _rest_factor(self) -> float:
        return _REST_FACTOR * min(1.0, self.load / _FULL_LOAD)

    def burst(self, pieces: Iterator[_Item]) -> Iterator[_Item] | None:
        """None after the last piece."""
        self._burst_at = time.monotonic()
        return None if self._is_done else self._until_rest(pieces)

    def _until_rest(self, pieces: Iterator[_Item]) -> Iterator[_Item]:
        for piece in pieces:
            yield piece
            if self._rest_factor < 1 or self.busy_seconds < _UNRESTED_SECONDS:
                self._burst_at = time.monotonic()
            elif time.monotonic() > self._burst_at + _BURST_SECONDS:
                return
        self._is_done = True

    def end_burst(self) -> float:
        """Returns the seconds to rest."""
        busy_seconds = min(time.monotonic() - self._burst_at, 10 * _BURST_SECONDS)
        seconds = 0.0 if self._is_done else self._rest_factor * busy_seconds
        self._rested_seconds += seconds
        return seconds
