"""Measures for how long another process has been silent towards the leader.

Invariant: silence counts only while the leader was listening, so that neither an election nor a
stall of the leader makes a process look dead. The leader shows that it listens by regular ticks.
Thread: the asyncio loop.
"""

from __future__ import annotations

import math

from curve_py import clock
from metaserver.service.passes import Pace, repeat

TICK_SECONDS = 1.0


class Listening:
    def __init__(self, stall_seconds: float = 3.0) -> None:
        """A gap of more than `stall_seconds` between two ticks forgives all silence so far."""
        self._stall_seconds = stall_seconds
        self._since = self._ticked_at = -math.inf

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
        if now - self._ticked_at > self._stall_seconds:
            self._since = now
        self._ticked_at = now

    def silent_seconds(self, heard_at: float = -math.inf) -> float:
        """Without `heard_at`, this is the time since the leader's election or last stall."""
        now = clock.monotonic()
        if now - self._ticked_at > self._stall_seconds:
            return 0.0
        return now - max(heard_at, self._since)
