"""Asks the chunkservers whose data takes the space of a pool.

One replica of each copyset is counted: the largest that answers, as in the pool's used space
(pools/space.py). A store gets one call for all its copysets, however many volumes they hold, and
further calls only if it needs more than a second. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from dataclasses import dataclass, field

from curve_py.proto.common_pb2 import REPLICA_ROLE_SYNCING
from metaserver.domain.health_view import StoreState
from metaserver.domain.layer_ports import OwnerSpace, SpaceGateway
from metaserver.domain.ports import UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Copyset, Pool
from metaserver.service.health import Heard
from metaserver.service.passes import in_slices

_SECONDS_MAX = 12.0
_STORES_AT_ONCE = 16  # the orders of other features need connections too


@dataclass(slots=True)
class PoolCount:
    owners: dict[int, OwnerSpace] = field(default_factory=dict)  # as in StoreCount
    counted_bytes: int = 0  # the used space of the copysets that were counted
    # The others, with the used space of their last reports. None: this leader has heard none.
    uncounted: dict[int, int | None] = field(default_factory=dict)


async def count_pool(
    state: MetaState, heard: Heard, gateway: SpaceGateway, pool: Pool
) -> PoolCount:
    """Returns within `_SECONDS_MAX`, with the copysets that have answered by then."""
    count = PoolCount()
    untried: dict[int, list[bytes]] = {}
    usable_count = pool.usable_count if pool.is_ready else 0
    async for copyset in in_slices(list(state.copysets_of(pool))[:usable_count]):
        reports = (heard.report_of(store_id, copyset.copyset_id) for store_id in copyset.replicas)
        sizes = (each.used_bytes for each in reports if each)
        count.uncounted[copyset.copyset_id] = max(sizes, default=None)
        untried[copyset.copyset_id] = _candidates(heard, copyset)
    turns = asyncio.Semaphore(_STORES_AT_ONCE)

    async def ask(store_id: bytes, copyset_ids: list[int]) -> None:
        while copyset_ids and (store := state.chunkservers.get(store_id)):
            try:
                async with turns:
                    answer = await gateway.count_space(store, copyset_ids)
            except UnreachableError:
                return
            # Nothing is awaited here, so the time limit cannot leave half an answer in the count.
            for owner_id, space in answer.owners.items():
                known = count.owners.get(owner_id)
                count.owners[owner_id] = known.plus(space) if known else space
            count.counted_bytes += answer.used_bytes
            for copyset_id in answer.counted:
                del count.uncounted[copyset_id]
            copyset_ids = list(answer.postponed)

    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_SECONDS_MAX):
            while asked := _next_round(count, untried):
                await asyncio.gather(*(ask(*each) for each in asked.items()))
    return count


def _candidates(heard: Heard, copyset: Copyset) -> list[bytes]:
    """The complete replicas that are up, the best last. Equal ones take turns by copyset."""
    first = copyset.copyset_id % len(copyset.replicas)
    sizes = {}
    for store_id in copyset.replicas[first:] + copyset.replicas[:first]:
        report = heard.report_of(store_id, copyset.copyset_id)
        is_complete = report and report.role != REPLICA_ROLE_SYNCING
        if report and is_complete and heard.state_of(store_id) is StoreState.UP:
            sizes[store_id] = report.used_bytes
    return sorted(sizes, key=sizes.__getitem__)


def _next_round(count: PoolCount, untried: dict[int, list[bytes]]) -> dict[bytes, list[int]]:
    asked = defaultdict(list)
    for copyset_id in count.uncounted:
        if untried[copyset_id]:
            asked[untried[copyset_id].pop()].append(copyset_id)
    return asked
