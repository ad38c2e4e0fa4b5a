"""Measures for how long another process has been silent towards the leader.

Invariant: silence counts only while the leader was listening, so that neither an election nor a
stall of the leader makes a process look dead. The leader shows that it listens by regular ticks.
Of that time, only the attentive part counts (attention.py). Thread: the asyncio loop.
"""

from __future__ import annotations

import math

from curve_py.base import clock
from metaserver.service.attention import Attention, Lapses
from metaserver.service.passes import Pace, repeat

TICK_SECONDS = 1.0
# Silence from before a stall counts at this rate, so that repeated stalls hide no dead process.
_INTERRUPTED_WEIGHT = 1 / 3


class Listening:
    def __init__(self, stall_seconds: float = 3.0, attention: Attention | None = None) -> None:
        """A gap of more than `stall_seconds` between two ticks is a stall."""
        self._attention = attention or Attention()
        self._stall_seconds = stall_seconds
        self._since = self._ticked_at = -math.inf
        self._stalls = Lapses()
        self._began = math.inf

    async def run(self) -> None:
        """A duty of the leader, for an owner that has no frequent pass in which to tick."""

        async def one_pass() -> Pace:
            self.tick()
            return Pace(TICK_SECONDS)

        try:
            await repeat(one_pass)
        finally:
            self._ticked_at = -math.inf

    def tick(self) -> None:
        now = clock.monotonic()
        if self._ticked_at == -math.inf:
            self._began = now
        if now - self._ticked_at > self._stall_seconds:
            self._since = now
        self._ticked_at = now
        self._stalls = self._stalls.renewed(now, self._stall_seconds)

    def silent_seconds(self, heard_at: float | None = None) -> float:
        """Without `heard_at`, this is the time since the leader's election or last stall."""
        now = clock.monotonic()
        if self._ticked_at == -math.inf:
            return 0.0
        is_stalled = now - self._ticked_at > self._stall_seconds
        unbroken = 0.0 if is_stalled else self._attention.seconds_since(self._since)
        if heard_at is None:
            return unbroken
        since = max(heard_at, self._began)
        whole = min(
            self._attention.seconds_since(since), self._stalls.attentive_seconds(since, now)
        )
        return max(min(whole, unbroken), whole * _INTERRUPTED_WEIGHT)
