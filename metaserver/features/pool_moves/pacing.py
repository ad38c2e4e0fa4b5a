"""Decides from a move's rounds when its volume is slowed down, and when it is frozen.

Each round copies what was written during the round before, so the last one predicts the pause. If
the rounds do not get shorter, the writers get a quarter of the rate of the copy. Invariants: a
writer is not slowed down while the rounds shrink by themselves, and after a failed attempt it is
left alone for a growing time. It must not know the clock: callers pass the time, in seconds.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from curve_py.base.backoff import Backoff

PAUSE_SECONDS_MAX = 5.0  # a volume that is frozen for so long goes on in its old pool
_SHORT_SECONDS = 0.5
_SMALL_BYTES = 1024**2
# Two rounds with little to copy count as short in a slow cluster, if they took at most so long. A
# pause is such a round, two fences and a deletion.
_SLOW_SECONDS_MAX = 0.4 * PAUSE_SECONDS_MAX
_SLOW_ROUNDS_MAX = 8  # with little to copy, before the move rests
_SHRINKING = 0.7
_BANDWIDTH_MIN = 256 * 1024
_REST_SECONDS_MIN, _REST_SECONDS_MAX = 5.0, 300.0


class Round(NamedTuple):
    size_bytes: int
    seconds: float  # with the time that its snapshot took
    busy_seconds: float  # in which the worker has copied
    ended_at: float

    @property
    def is_small(self) -> bool:
        """Whether it had little to copy, however long its other steps took."""
        return self.size_bytes <= _SMALL_BYTES or self.busy_seconds <= _SHORT_SECONDS


@dataclass(slots=True)
class Pacing:
    bandwidth: int = 0  # of the volume's writes; 0: no limit
    rests_until: float = 0.0
    has_clients: bool = True  # which a pause would hold up
    _small_count: int = 0  # of the last rounds in a row
    _rounds: list[Round] = field(default_factory=list)  # the last two
    _is_limit_new: bool = False  # the next round still copies what was written without it
    _rests: Backoff = field(default_factory=lambda: Backoff(_REST_SECONDS_MIN, _REST_SECONDS_MAX))

    def note(self, ended: Round) -> None:
        before = self._rounds[-1:]
        self._rounds = [*before, ended]
        was_limit_new, self._is_limit_new = self._is_limit_new, False
        self._small_count = self._small_count + 1 if ended.is_small else 0
        if self._small_count >= _SLOW_ROUNDS_MAX and not self.is_short(ended.ended_at):
            self.rest(ended.ended_at)
            return
        if was_limit_new or not before or (ended.is_small and ended.seconds <= _SLOW_SECONDS_MAX):
            return
        if ended.size_bytes <= max(_SHRINKING * before[0].size_bytes, _SMALL_BYTES):
            return
        if self.bandwidth == _BANDWIDTH_MIN:
            self.rest(ended.ended_at)
            return
        rate = int(ended.size_bytes / max(ended.busy_seconds, 0.001))
        self.bandwidth = max(min(rate, self.bandwidth or rate) // 4, _BANDWIDTH_MIN)
        self._is_limit_new = True

    def is_short(self, now: float) -> bool:
        """Whether what was written since the last snapshot can be copied in a short pause."""
        if not self._rounds or now > self._rounds[-1].ended_at + _SHORT_SECONDS:
            return False
        if self._rounds[-1].seconds <= _SHORT_SECONDS:
            return True
        seconds_max = _SLOW_SECONDS_MAX if self.has_clients else PAUSE_SECONDS_MAX
        return self._small_count >= 2 and all(each.seconds <= seconds_max for each in self._rounds)

    def is_overdue(self, silent_seconds: float) -> bool:
        """Whether the copy stands still for so long that the limit is of no use."""
        expected = self._rounds[-1].seconds if self._rounds else 0.0
        return silent_seconds > 2 * expected + PAUSE_SECONDS_MAX

    def start_over(self) -> None:
        self.bandwidth, self._rounds, self._is_limit_new = 0, [], False
        self._small_count = 0

    def rest(self, now: float) -> None:
        self.start_over()
        self.rests_until = now + self._rests.next_seconds()
