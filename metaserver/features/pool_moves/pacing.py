"""Decides from a move's rounds when its volume is slowed down, and when it is frozen.

Each round copies what was written during the round before, so the last one predicts the pause. If
the rounds do not get shorter, the writers get a quarter of the rate of the copy. Invariants: a
writer is not slowed down while the rounds shrink by themselves, and after a failed attempt it is
left alone for a growing time. It must not know the clock: callers pass the time, in seconds.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from curve_py.backoff import Backoff

PAUSE_SECONDS_MAX = 5.0  # a volume that is frozen for so long goes on in its old pool
_SHORT_SECONDS = 0.5
_SMALL_BYTES = 1024**2  # two such rounds count as short, however slow the cluster is
_SHRINKING = 0.7
_BANDWIDTH_MIN = 256 * 1024
_REST_SECONDS_MIN, _REST_SECONDS_MAX = 5.0, 300.0


class Round(NamedTuple):
    size_bytes: int
    seconds: float  # from the request for its snapshot to its end
    busy_seconds: float  # in which the worker has copied
    ended_at: float


@dataclass(slots=True)
class Pacing:
    bandwidth: int = 0  # of the volume's writes; 0: no limit
    rests_until: float = 0.0
    _rounds: list[Round] = field(default_factory=list)  # the last two
    _is_limit_new: bool = False  # the next round still copies what was written without it
    _rests: Backoff = field(default_factory=lambda: Backoff(_REST_SECONDS_MIN, _REST_SECONDS_MAX))

    def note(self, ended: Round) -> None:
        before = self._rounds[-1:]
        self._rounds = [*before, ended]
        was_limit_new, self._is_limit_new = self._is_limit_new, False
        if was_limit_new or not before or self.is_short(ended.ended_at):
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
        are_small = [each.size_bytes <= _SMALL_BYTES for each in self._rounds]
        return self._rounds[-1].seconds <= _SHORT_SECONDS or are_small == [True, True]

    def is_overdue(self, round_seconds: float) -> bool:
        """Whether a round takes so long that the limit is of no use, as without a worker."""
        expected = self._rounds[-1].seconds if self._rounds else 0.0
        return round_seconds > 2 * expected + PAUSE_SECONDS_MAX

    def start_over(self) -> None:
        self.bandwidth, self._rounds, self._is_limit_new = 0, [], False

    def rest(self, now: float) -> None:
        self.start_over()
        self.rests_until = now + self._rests.next_seconds()
