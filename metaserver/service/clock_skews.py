"""The services whose clocks are far from this metaserver's, by the times of their signed calls.

A call that was delayed looks as if its sender's clock were behind. A skew therefore counts only
after all calls of a service have shown it for some time, and one punctual call ends it. Nothing is
replicated. Thread: the asyncio loop.
"""

from __future__ import annotations

from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.types import CLOCK_SKEW_MS
from curve_py.proto.common_pb2 import ServiceInstance
from curve_py.proto.health_pb2 import ClockSkew
from curve_py.service.instance import Service

_CONFIRM_SECONDS = 2.0  # the calls that a stall has held up arrive within this time
_FORGET_SECONDS = 30.0  # every service calls at least three times as often
_SKEWS_MAX = 2000


class _Seen(NamedTuple):
    first_at: float  # monotonic seconds
    last_at: float
    skew: ClockSkew


class ClockSkews:
    def __init__(self) -> None:
        self._seen: dict[tuple[str, str], _Seen] = {}  # by service and name

    def wants(self, ahead_ms: int) -> bool:
        """Whether `note` would learn anything from such a call. If not, nobody need parse it."""
        return bool(self._seen) or abs(ahead_ms) >= CLOCK_SKEW_MS

    def note(self, instance: ServiceInstance, ahead_ms: int) -> None:
        now, name = clock.monotonic(), (instance.service, instance.name)
        self._forget_old()
        before = self._seen.pop(name, None)  # so that the oldest stays first
        if abs(ahead_ms) >= CLOCK_SKEW_MS:
            skew = ClockSkew(
                service=instance.service,
                name=instance.name,
                hostname=instance.hostname,
                ahead_ms=ahead_ms,
            )
            self._seen[name] = _Seen(before.first_at if before else now, now, skew)

    def current(self) -> list[ClockSkew]:
        self._forget_old()
        found = [s.skew for s in self._seen.values() if s.last_at - s.first_at >= _CONFIRM_SECONDS]
        found.sort(key=lambda each: (each.service != Service.CHUNKSERVER, each.service, each.name))
        return found[:_SKEWS_MAX]

    def _forget_old(self) -> None:
        since = clock.monotonic() - _FORGET_SECONDS
        while self._seen and self._seen[oldest := next(iter(self._seen))].last_at < since:
            del self._seen[oldest]
