"""Asks the servers for a heartbeat, so that a requested verdict need not wait for their next ones.

An answer to the question proves nothing: only the heartbeat that follows is evidence. A store that
cannot be asked therefore only delays the verdict until its next regular heartbeat. All requests
share the rounds, and a pause after each one bounds their cost. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any

from curve_py.base import clock
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.service.health import Health
from metaserver.service.replicator import Replicator
from metaserver.service.server_heartbeats import ServerHeartbeats

# A question and its heartbeat cost the leader about a tenth of this.
_PAUSE_SECONDS_PER_STORE = 0.01
_CALLS_AT_ONCE = 16  # regular heartbeats and clients' calls must not queue behind a whole round


class RollCall:
    """One per process; `run` is a duty of the leader."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        ask_store: Callable[[Chunkserver], Awaitable[None]],
        others: Sequence[ServerHeartbeats[Any]],
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._ask_store = ask_store
        self._others = others
        self._since = -math.inf  # of the latest request; monotonic seconds
        self._is_wanted = asyncio.Event()

    def ask(self, since: float) -> None:
        """Asks the servers that have sent no heartbeat since that time. Never blocks."""
        self._since = max(self._since, since)
        self._is_wanted.set()
        for each in self._others:
            each.ask(since)

    async def run(self) -> None:
        while True:
            await self._is_wanted.wait()
            self._is_wanted.clear()
            await self._round()

    async def _round(self) -> None:
        began, asked_count = clock.monotonic(), 0

        async def ask_each(stores: Iterator[Chunkserver]) -> None:
            nonlocal asked_count
            for store in filter(self._is_awaited, stores):
                asked_count += 1
                with contextlib.suppress(UnreachableError):
                    await self._ask_store(store)

        stores = iter(list(self._replicator.state.chunkservers.values()))
        await asyncio.gather(*(ask_each(stores) for _ in range(_CALLS_AT_ONCE)))
        await asyncio.sleep(began + asked_count * _PAUSE_SECONDS_PER_STORE - clock.monotonic())

    def _is_awaited(self, store: Chunkserver) -> bool:
        last = self._health.heartbeat(store.store_id)
        if last is None or last.received_at >= self._since:
            return False
        return self._health.state_of(store.store_id) is StoreState.UP
