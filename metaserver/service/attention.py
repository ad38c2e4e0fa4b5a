"""Measures the time in which the leader was able to hear heartbeats.

A heartbeat can wait in the kernel, in gRPC or for the loop, and the leader sees none of these
queues. It therefore sends itself an *echo* every second. A prompt echo lets the time until the next
one count as attentive, and a late echo only a part of it. The rest is a *lapse*. An overloaded
leader thus needs longer to find a dead server, and does not blame a living one.

Invariant: the attentive time since a given moment never shrinks, so no lapse revives a server.
Thread: the asyncio loop; any thread may read a `Lapses`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from bisect import bisect_right
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from curve_py.base import clock

_log = logging.getLogger(__name__)

_ECHO_PAUSE_SECONDS = 1.0
_PROMPT_SECONDS = 0.25
_LOST_SECONDS = 2.0  # a heartbeat would have expired too, so nothing counts after such an echo
_COUNTED_IF_LATE_SECONDS = 0.3
_LAPSES_MAX = 4096  # they span at least 20 attentive minutes
_WARN_AGAIN_SECONDS = 60.0


class _Lapse(NamedTuple):
    began: float  # monotonic seconds
    ended: float
    earlier_seconds: float  # of all lapses before it


class Lapses(NamedTuple):
    past: tuple[_Lapse, ...] = ()
    next_at: float = math.inf  # another one begins then, unless an echo comes first

    def attentive_seconds(self, since: float, now: float) -> float:
        return self._reading(now) - self._reading(since)

    def _reading(self, at: float) -> float:
        """Converts a time to the reading of a clock that stands still during lapses."""
        at = min(at, self.next_at)
        if not self.past:
            return at
        lapse = self.past[max(0, bisect_right(self.past, (at,)) - 1)]
        return at - lapse.earlier_seconds - max(0.0, min(at, lapse.ended) - lapse.began)

    def renewed(self, now: float, counted_seconds: float) -> Lapses:
        past = self.past
        if past and past[-1].ended == self.next_at:
            past = (*past[:-1], past[-1]._replace(ended=now))
        elif now > self.next_at:
            lapse = _Lapse(self.next_at, now, self.next_at - self._reading(now))
            past = (*past[1 - _LAPSES_MAX :], lapse)
        return Lapses(past, now + counted_seconds)


class Attention:
    """One per process; `run` is a duty of the leader."""

    def __init__(self) -> None:
        self.lapses = Lapses()
        self.echo: Callable[[], Awaitable[None]] = lambda: asyncio.sleep(0)

    def seconds_since(self, at: float) -> float:
        """The attentive part of the time since that monotonic time."""
        return self.lapses.attentive_seconds(at, clock.monotonic())

    async def run(self) -> None:
        counted_seconds = period_seconds = _ECHO_PAUSE_SECONDS + _PROMPT_SECONDS
        warned_at = -math.inf
        try:
            while True:
                began = clock.monotonic()
                self.lapses = self.lapses.renewed(began, counted_seconds)
                await asyncio.sleep(_ECHO_PAUSE_SECONDS)
                counted_seconds = 0.0
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_LOST_SECONDS):
                        await self.echo()
                    is_prompt = clock.monotonic() <= began + period_seconds
                    counted_seconds = period_seconds if is_prompt else _COUNTED_IF_LATE_SECONDS
                delay_seconds = clock.monotonic() - began - _ECHO_PAUSE_SECONDS
                if delay_seconds > _LOST_SECONDS / 2 and began > warned_at + _WARN_AGAIN_SECONDS:
                    warned_at, about = began, {"delay_ms": int(1000 * delay_seconds)}
                    _log.warning("the leader is overloaded, so verdicts take longer", extra=about)
        finally:
            self.lapses = Lapses()
