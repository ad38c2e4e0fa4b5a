"""Which servers of one kind are alive, by their heartbeats: share servers, or gateways.

None of it is replicated: a new leader starts empty. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Generic, TypeVar

from curve_py.base import clock
from metaserver.service.attention import Attention
from metaserver.service.listening import Listening

FORGET_SECONDS = 600.0
# The passes tick, because a commit that holds up a pass also holds up the servers' polls.
_STALL_SECONDS = 1.5
# A server that could not serve a volume does not get it from another such server for this long.
_FAILED_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class Heard:
    heard_at: float  # monotonic seconds


@dataclass(frozen=True, slots=True)
class Heartbeat(Heard):
    version: str
    leaving: bool


Beat = TypeVar("Beat", bound=Heartbeat)


class ServerHeartbeats(Generic[Beat]):
    def __init__(self, failover_seconds: float, attention: Attention | None = None) -> None:
        self._attention = attention
        self.failover_seconds = failover_seconds
        self._asked_since = -math.inf
        self._held_polls: dict[asyncio.Event, None] = {}
        self.reset()

    def reset(self) -> None:
        """At the start of a leadership."""
        self.servers: dict[str, Beat] = {}
        self._failed_at: dict[int, dict[str, float]] = {}  # by volume and server
        self._listening = Listening(_STALL_SECONDS, self._attention)

    def begin_pass(self) -> None:
        self._listening.tick()
        self.forget_old()

    def forget_old(self) -> None:
        oldest = clock.monotonic() - FORGET_SECONDS
        self.servers = {n: each for n, each in self.servers.items() if each.heard_at > oldest}
        self._failed_at = {i: at for i, at in self._failed_at.items() if max(at.values()) > oldest}

    def _note_failure(self, volume_id: int, name: str) -> None:
        self._failed_at.setdefault(volume_id, {})[name] = clock.monotonic()

    def age_seconds(self, heartbeat: Heard) -> float:
        return clock.monotonic() - heartbeat.heard_at

    def is_up(self, name: str) -> bool:
        """Whether that server was heard lately. It can be neither up nor silent."""
        heartbeat = self.servers.get(name)
        return heartbeat is not None and self.age_seconds(heartbeat) < self.failover_seconds

    def available_servers(self) -> list[str]:
        """Those that can take a volume. One that may have died together with another is not."""
        return [
            name
            for name, heartbeat in self.servers.items()
            if not heartbeat.leaving and self.age_seconds(heartbeat) < self.failover_seconds / 2
        ]

    def is_server_silent(self, name: str) -> bool:
        return self._is_silent(self.servers.get(name))

    def is_awaited(self, name: str, since: float) -> bool:
        """Whether that server has neither been heard after `since`, nor is known to be down."""
        last = self.servers.get(name)
        is_heard = last is not None and (last.leaving or last.heard_at >= since)
        return not (is_heard or self.is_server_silent(name))

    def ask(self, since: float) -> None:
        """Ends the held polls of the servers that were not heard since then. A server polls again
        at once, and that is its next heartbeat.
        """
        self._asked_since = max(self._asked_since, since)
        for woken in self._held_polls:
            woken.set()

    def is_asked(self, name: str) -> bool:
        last = self.servers.get(name)
        return last is not None and last.heard_at < self._asked_since

    @contextlib.contextmanager
    def holding(self, woken: asyncio.Event) -> Iterator[None]:
        """Lets `ask` set the event on which a held poll waits."""
        self._held_polls[woken] = None
        try:
            yield
        finally:
            del self._held_polls[woken]

    def _is_silent(self, last: Heard | None) -> bool:
        heard_at = last.heard_at if last else 0.0
        return self._listening.silent_seconds(heard_at) >= self.failover_seconds

    def has_listened_enough(self) -> bool:
        return self._listening.silent_seconds() >= self.failover_seconds

    def failed_servers(self, volume_id: int) -> list[str]:
        oldest = clock.monotonic() - _FAILED_SECONDS
        return [name for name, at in self._failed_at.get(volume_id, {}).items() if at > oldest]
