"""The leader's duties that carry deletions to the copysets, first to those that a volume reached.

A copyset without a majority can hold up its deletions for any time. A deletion that gets no further
therefore makes way for others, which free their space meanwhile, and later asks only the missing
copysets. The next leader asks all copysets again, which does no harm.

`spread` then tells the rest of the pool. Such a copyset may have a fence from a resize that failed,
and without the feature `pruning` it needs every id to keep its tombstones in few ranges. No client
and no free space waits for that, so the ids go in batches, and a large pool rests between them.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable
from functools import partial
from itertools import islice

from metaserver.domain.ports import ChunkserverGateway, CopysetOutcome
from metaserver.domain.state import Changes, MetaState
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.volumes.commands.lifecycle import ConfirmDeleted
from metaserver.features.volumes.pruning import Pruning
from metaserver.features.volumes.records import Deletion, plain_id
from metaserver.service.commander import Round, order
from metaserver.service.health import Health
from metaserver.service.passes import for_each
from metaserver.service.replicator import Replicator

_DELETIONS_AT_ONCE = 8

_OF_EACH_POOL = 32
_ENTRIES_PER_ORDER_MAX = 2048  # volumes times copysets, which a store must apply within one call
_IDS_PER_ENTRY_MAX = 1024  # with the feature `pruning`, a batch is one entry in each copyset
_CONFIRMATIONS_AT_ONCE = 32
_REST_SECONDS_PER_STORE = 0.01


class Turns:
    def __init__(self) -> None:
        # By pool and volume, who was tried last is the last: copysets that are missing, as bits by
        # index, since there may be thousands of both.
        self._waiting: dict[int, dict[int, int]] = {}

    def next(self, state: MetaState, done: Container[int]) -> list[int]:
        """Volumes: some of each pool, those first that were never tried, and none of `done`."""
        volume_ids: list[int] = []
        for pool_id, deletions in state.deletions_by_pool().items():
            waiting = self._waiting.setdefault(pool_id, {})
            for volume_id in list(islice(waiting, _OF_EACH_POOL)):
                if volume_id not in deletions or volume_id in done:
                    del waiting[volume_id]
            new = (each for each in deletions if each not in waiting and each not in done)
            volume_ids += islice(new, _OF_EACH_POOL)
            volume_ids += (each for each in islice(waiting, _OF_EACH_POOL) if each not in done)
        return volume_ids

    def missing(self, pool_id: int, volume_id: int, copyset_ids: Iterable[int]) -> set[int]:
        """Returns those of these copysets that have not confirmed the volume's deletion."""
        bits = self._waiting.get(pool_id, {}).get(volume_id, -1)
        return {copyset_id for copyset_id in copyset_ids if bits >> (copyset_id & 0xFFFFFFFF) & 1}

    def give_way(self, pool_id: int, volume_id: int, missing: Iterable[int]) -> None:
        """To all others of its pool."""
        waiting = self._waiting.setdefault(pool_id, {})
        waiting.pop(volume_id, None)
        waiting[volume_id] = sum(1 << (copyset_id & 0xFFFFFFFF) for copyset_id in missing)


def _reached(state: MetaState, deletion: Deletion) -> list[int]:
    pool = state.pools[deletion.pool_id]
    return [pool.pool_id << 32 | i for i in deletion.reached or range(pool.usable_count)]


async def retire(
    replicator: Replicator,
    gateway: ChunkserverGateway,
    health: Health,
    deletion: Deletion,
    copyset_ids: Iterable[int] = (),
) -> set[int]:
    """Sends the deletion to these copysets, or else to all that the volume reached. Returns those
    that have not confirmed it, after each of their replicas was asked.
    """
    state, volume_id = replicator.state, deletion.volume_id

    async def send(chunkserver: Chunkserver, asked: list[int]) -> CopysetOutcome:
        address, store_id = chunkserver.admin_address, chunkserver.store_id
        return await gateway.delete_volume(address, store_id, volume_id, asked)

    def still_wanted() -> bool:
        return volume_id in replicator.state.deletions

    round_ = Round([state.copysets[i] for i in copyset_ids or _reached(state, deletion)], health)
    tries = state.pools[deletion.pool_id].replica_count + 1
    await order(lambda: replicator.state, round_, send, still_wanted, tries)
    return set(round_.pending_ids())


class Deletions:
    def __init__(
        self, replicator: Replicator, gateway: ChunkserverGateway, health: Health, pruning: Pruning
    ) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._pruning = pruning

    async def run(self) -> None:
        """Deleted volumes get their fence at infinity and give their space back."""
        turns = Turns()
        await for_each(
            self._replicator.watches,
            lambda: turns.next(self._replicator.state, self._health.deleted_in_reach),
            partial(self._delete, turns),
            _DELETIONS_AT_ONCE,
            lambda volume_id: self._replicator.state.deletions[volume_id].pool_id,
        )

    async def _delete(self, turns: Turns, volume_id: int) -> bool:
        """Until the copysets that it reached have confirmed it, or none that is missing does."""
        state = self._replicator.state
        deletion = state.deletions.get(volume_id)
        if deletion is None or not state.pools[deletion.pool_id].is_ready:
            return False
        pool = state.pools[deletion.pool_id]
        reached = _reached(state, deletion)
        asked = missing = turns.missing(pool.pool_id, volume_id, reached)
        earlier = (i for i in deletion.after if i in state.deletions)
        if self._health.deleted_in_reach.issuperset(earlier):
            missing = await retire(self._replicator, self._gateway, self._health, deletion, asked)
        if not missing:
            if len(reached) < pool.usable_count:  # `spread` tells the others, and confirms it
                self._health.deleted_in_reach.add(volume_id)
                self._replicator.watches.notify(Changes(volumes={plain_id(volume_id)}))
            else:
                await self._confirm(volume_id)
            return True
        turns.give_way(pool.pool_id, volume_id, missing)
        return len(missing) < len(asked)

    async def _confirm(self, volume_id: int) -> None:
        if deletion := self._replicator.state.deletions.get(volume_id):
            await self._replicator.submit(ConfirmDeleted(volume_id))
            self._pruning.deletion_ended(deletion)

    async def spread(self) -> None:
        await for_each(
            self._replicator.watches,
            lambda: [pool_id for pool_id in self._replicator.state.pools if self._due(pool_id, 1)],
            self._spread_batch,
            1,
            lambda pool_id: pool_id,
        )

    def _due(self, pool_id: int, count_max: int) -> list[int]:
        deletions = self._replicator.state.deletions_by_pool().get(pool_id, {})
        return list(
            islice(filter(self._health.deleted_in_reach.__contains__, deletions), count_max)
        )

    async def _spread_batch(self, pool_id: int) -> bool:
        state = self._replicator.state
        pool = state.pools[pool_id]
        round_ = Round(list(state.copysets_of(pool, stop=pool.usable_count)), self._health)
        led_counts = [len(copyset_ids) for copyset_ids in round_.by_store().values()]
        entries_max = max(1, _ENTRIES_PER_ORDER_MAX // max(led_counts))
        volume_ids = self._due(pool_id, min(entries_max, _IDS_PER_ENTRY_MAX))

        async def send(chunkserver: Chunkserver, copyset_ids: list[int]) -> CopysetOutcome:
            return await self._gateway.delete_volumes(
                chunkserver.admin_address, chunkserver.store_id, volume_ids, copyset_ids
            )

        if not await order(lambda: self._replicator.state, round_, send, lambda: bool(volume_ids)):
            return False
        for first in range(0, len(volume_ids), _CONFIRMATIONS_AT_ONCE):
            part = volume_ids[first : first + _CONFIRMATIONS_AT_ONCE]
            await asyncio.gather(*map(self._confirm, part))
            self._health.deleted_in_reach.difference_update(part)
        await asyncio.sleep(_REST_SECONDS_PER_STORE * len(led_counts))
        return True
