"""Tells the health rules which copysets and volumes a tie-break has left with one copy (R28).

The search for volumes ends with the first few, so its cost does not grow with their number. The
conditions and the metrics of the volumes name all of them. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable

from curve_py.proto.health_pb2 import OneCopy
from metaserver.domain import ties
from metaserver.domain.reach import reaches_any
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Copyset, Pool
from metaserver.service.acting_key import visible_ids
from metaserver.service.passes import in_slices

NAMES_MAX = 5


async def one_copies(state: MetaState, pool_ids: Container[int]) -> list[OneCopy]:
    """One for each of these pools that has such copysets, with the volumes of the acting key."""
    by_pool: defaultdict[int, list[Copyset]] = defaultdict(list)
    for copyset in ties.with_one_copy(state):
        if copyset.copyset_id >> 32 in pool_ids:
            by_pool[copyset.copyset_id >> 32].append(copyset)
    found = [(state.pools[i], _message(i, copysets)) for i, copysets in by_pool.items()]
    for pool, message in found:
        names = await _volume_names(state, pool, by_pool[pool.pool_id])
        message.volume_names.extend(names[:NAMES_MAX])
        message.has_more_volumes = len(names) > NAMES_MAX
    return [message for _, message in found]


def _message(pool_id: int, copysets: Iterable[Copyset]) -> OneCopy:
    times: defaultdict[bytes, list[int]] = defaultdict(list)
    for copyset in copysets:
        times[copyset.replicas[0]].append(copyset.alone_since_ms)
    message = OneCopy(pool_id=pool_id)
    for store_id, own in sorted(times.items()):
        message.survivors.add(store_id=store_id, copyset_count=len(own), since_ms=min(own))
    return message


async def _volume_names(state: MetaState, pool: Pool, copysets: Iterable[Copyset]) -> list[str]:
    indexes = frozenset(each.copyset_id & 0xFFFFFFFF for each in copysets)
    names: list[str] = []
    async for volume_id in in_slices(list(visible_ids(state, By.POOL_VOLUME, pool.name))):
        volume = state.volumes.get(volume_id)
        if volume and volume.pool_id == pool.pool_id and reaches_any(pool, volume, indexes):
            names.append(volume.name)
            if len(names) > NAMES_MAX:
                break
    return names
