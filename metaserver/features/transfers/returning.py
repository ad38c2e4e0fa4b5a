"""Knows where space is on its way back, so that neither a write nor a request fails too early.

A copy that the admission can end gives its space back only some seconds after a store has filled
up. The heartbeats' answers therefore tell the stores beforehand to expect space, and their leaders
let writes wait for it (R8). A leader's followers may be full because of another pool, so a pool's
space concerns all pools that share a store with it. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Collection, Iterator

from curve_py.base import clock
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.domain.state import Changes
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.service.health import Health
from metaserver.service.replicator import Replicator

_ASK_SECONDS = 0.5  # a slower store hears the news with its next regular heartbeat


class ReturningSpace:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        ask_for_heartbeat: Callable[[Chunkserver], Awaitable[None]],
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._ask_for_heartbeat = ask_for_heartbeat
        self._stores: dict[int, frozenset[bytes]] = {}  # by pool, until the topology changes
        self._deleted_at: dict[int, float] = {}  # by pool: when a deletion was last under way
        self._near_copies: frozenset[bytes] = frozenset()

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """For as long as this metaserver leads."""
        try:
            with self._replicator.watches.collecting(self._follow):
                yield
        finally:
            self._stores.clear()
            self._near_copies = self._health.expecting_space = frozenset()

    def _follow(self, changes: Changes) -> None:
        if changes.topology:
            self._stores.clear()
        for pool_id, deletions in self._replicator.state.deletions_by_pool().items():
            if deletions:
                self._deleted_at[pool_id] = clock.monotonic()

    def deleted_at(self, pool_id: int) -> float:
        """When a deletion was last under way on a store of the pool, in monotonic seconds."""
        pools, stores = self._replicator.state.pools, self._stores_of(pool_id)
        self._deleted_at = {i: at for i, at in self._deleted_at.items() if i in pools}
        times = (at for i, at in self._deleted_at.items() if stores & self._stores_of(i))
        return max(times, default=-math.inf)

    async def announce(self, pool_ids: Collection[int]) -> None:
        """`pool_ids` are the pools in which the end of a copy would free space.

        A small store can fill up between two heartbeats, so a new copy does not wait for the next.
        """
        before, self._near_copies = self._near_copies, self._stores_near(pool_ids)
        near_deletions = self._stores_near(self._deleting_pool_ids())
        self._health.expecting_space = self._near_copies | near_deletions
        if untold := self._near_copies - before:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_ASK_SECONDS):
                    await asyncio.gather(*map(self._ask, untold))

    async def _ask(self, store_id: bytes) -> None:
        store = self._replicator.state.chunkservers.get(store_id)
        if store and self._health.state_of(store_id) is StoreState.UP:
            with contextlib.suppress(UnreachableError):
                await self._ask_for_heartbeat(store)

    def _deleting_pool_ids(self) -> list[int]:
        """A store that has applied a deletion knows by itself that space is coming."""
        applied = self._health.deleted_in_reach
        return [
            pool_id
            for pool_id, deletions in self._replicator.state.deletions_by_pool().items()
            if not deletions.keys() <= applied
        ]

    def _stores_near(self, pool_ids: Collection[int]) -> frozenset[bytes]:
        """The stores of all pools that share a store with one of these."""
        if not pool_ids:
            return frozenset()
        holding = frozenset().union(*map(self._stores_of, pool_ids))
        of_pools = map(self._stores_of, self._replicator.state.pools)
        return frozenset().union(*(stores for stores in of_pools if stores & holding))

    def _stores_of(self, pool_id: int) -> frozenset[bytes]:
        state = self._replicator.state
        if pool_id not in self._stores:
            copysets = state.copysets_of(state.pools[pool_id])
            self._stores[pool_id] = frozenset().union(*(each.replicas for each in copysets))
        return self._stores[pool_id]
