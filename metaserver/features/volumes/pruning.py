"""The leader's duty that lets copysets drop the tombstones of finished deletions (R8).

A restore of the metadata must still be able to tell which volumes are deleted. Each order therefore
keeps the tombstones of unfinished deletions, and lists the live volumes that begin in the copyset
(docs/decisions/0034-pruning-tombstones.md). The duty stores nothing: a new leader prunes every
copyset once. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import math
from collections import defaultdict
from itertools import takewhile

from curve_py.base import clock
from metaserver.domain.old_formats import stores_are_at_floor
from metaserver.domain.ports import ChunkserverGateway, CopysetOutcome, IdListing
from metaserver.domain.reach import home_copyset_id
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.volumes.records import Deletion, moves_in
from metaserver.service.commander import Round, order
from metaserver.service.health import Health
from metaserver.service.passes import Pace, in_slices, repeat
from metaserver.service.replicator import Replicator

_PAUSE_SECONDS = 3.0
_PAUSE_SECONDS_PER_VOLUME = 0.0002  # a pass reads every volume, and its orders list them
# A late copy of a deletion can leave a tombstone of which the leader does not know.
_ALL_AGAIN_SECONDS = 3600.0
_LISTED_IDS_MAX = 1000  # live ids of one order, and likewise dead ones; a log entry holds 2,045
_COPYSETS_AT_ONCE = 8


class _Unfinished:
    """Finds the unfinished deletions of a copyset without reading all deletions each time."""

    def __init__(self) -> None:
        self._seen: set[int] = set()
        self._by_copyset: dict[int, list[int]] = defaultdict(list)
        self._by_pool: dict[int, list[int]] = defaultdict(list)  # those that may reach any copyset

    def of(self, state: MetaState, copyset_id: int) -> list[int]:
        """May include some that have finished meanwhile."""
        for volume_id in takewhile(lambda i: i not in self._seen, reversed(state.deletions)):
            deletion = state.deletions[volume_id]
            self._seen.add(volume_id)
            for index in deletion.reached:
                self._by_copyset[deletion.pool_id << 32 | index].append(volume_id)
            if not deletion.reached:
                self._by_pool[deletion.pool_id].append(volume_id)
        return self._by_copyset[copyset_id] + self._by_pool[copyset_id >> 32]


class Pruning:
    """One per process."""

    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._due: set[int] = set()  # copysets

    def deletion_ended(self, deletion: Deletion) -> None:
        pool = self._replicator.state.pools[deletion.pool_id]
        indexes = deletion.reached or range(pool.usable_count)
        self._due.update(pool.pool_id << 32 | index for index in indexes)

    async def run(self) -> None:
        all_due_at = -math.inf

        async def one_pass() -> Pace:
            nonlocal all_due_at
            state = self._replicator.state
            if stores_are_at_floor(state):
                if clock.monotonic() >= all_due_at:
                    all_due_at = clock.monotonic() + _ALL_AGAIN_SECONDS
                    self._due.update(state.copysets)
                self._due.update(state.write_offs)  # they may have lost their horizons
                if self._due:
                    await self._prune_due(state)
            return Pace(_PAUSE_SECONDS + _PAUSE_SECONDS_PER_VOLUME * state.plain_volume_count)

        await repeat(one_pass)

    async def _prune_due(self, state: MetaState) -> None:
        due, self._due = self._due & state.copysets.keys(), set()
        last_ids = {pool_id: _last_id(state, pool_id) for pool_id in state.pools}
        live: dict[int, list[int]] = defaultdict(list)
        volume_ids = state.snapshots.under(By.POOL_VOLUME, By.POOL_TRASH, By.POOL_HIDDEN)
        records = map(state.volumes.__getitem__, state.snapshots.damaged.union(volume_ids))
        async for volume in in_slices(records):
            if moves_in(volume.data_id):  # it has had a fence or a layer from the start
                continue
            if not volume.snapshot or volume.snapshot.damaged:  # other snapshots have their layers
                live[home_copyset_id(state.pools[volume.pool_id], volume)].append(volume.volume_id)
        remaining, unfinished = iter(due), _Unfinished()

        async def work() -> None:
            for copyset_id in remaining:
                ids, last_id = sorted(live[copyset_id]), last_ids[copyset_id >> 32]
                if not await self._prune(copyset_id, ids, last_id, unfinished):
                    self._due.add(copyset_id)

        await asyncio.gather(*(work() for _ in range(_COPYSETS_AT_ONCE)))

    async def _prune(
        self, copyset_id: int, live_ids: list[int], last_id: int, unfinished: _Unfinished
    ) -> bool:
        """Whether the copyset has taken the whole list, which may need several orders."""
        while len(live_ids) > _LISTED_IDS_MAX:
            part, live_ids = live_ids[:_LISTED_IDS_MAX], live_ids[_LISTED_IDS_MAX:]
            if not await self._order(copyset_id, part, part[-1], unfinished):
                return False
        return not last_id or await self._order(copyset_id, live_ids, last_id, unfinished)

    async def _order(
        self, copyset_id: int, live_ids: list[int], last_id: int, unfinished: _Unfinished
    ) -> bool:
        state = self._replicator.state
        is_listed = False

        def is_possible() -> bool:
            """A forced reconfiguration has yet to find out which snapshots have lost their cuts."""
            return (
                copyset_id in state.copysets
                and copyset_id not in state.write_offs
                and len(unfinished.of(state, copyset_id)) <= _LISTED_IDS_MAX
            )

        async def send(store: Chunkserver, _: list[int]) -> CopysetOutcome:
            nonlocal is_listed
            alive = [i for i in live_ids if state.stored_as(i)]
            dead = unfinished.of(state, copyset_id)
            listing = IdListing(state.counters.version, dead, alive, last_id)
            outcome = await self._gateway.prune(
                store.admin_address, store.store_id, copyset_id, listing
            )
            is_listed = bool(outcome.applied)
            return CopysetOutcome(outcome.applied + outcome.no_space, outcome.not_leader)

        if is_possible() and self._health.leader_of(copyset_id):
            copyset = state.copysets[copyset_id]
            tries = len(copyset.replicas) + 1
            await order(lambda: state, Round([copyset], self._health), send, is_possible, tries)
        return is_listed


def _last_id(state: MetaState, pool_id: int) -> int:
    """Every id that the pool has given out is at most this one, and every later one is higher."""
    ids = state.volume_ids.get(pool_id)
    return (ids.next_id if ids and ids.left else state.counters.next_volume_id) - 1
