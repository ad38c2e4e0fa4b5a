"""The RPC that lists the parts of a pool's used space.

Callers share one count of a pool. The count of a large pool also serves the next callers for a
while, so that dashboards and the pages of a list cannot keep the leader and the stores busy.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Any

from curve_py.base import clock
from curve_py.base.types import SPACE_PARTS_MAX, name_prefix
from curve_py.errors import NotFoundError
from curve_py.proto import space_pb2 as pb
from curve_py.records.by_name import message_from
from curve_py.records.space import PoolSpace, SpacePart
from metaserver.api.rpc import VIEWERS, Calls, rpc
from metaserver.domain.layer_ports import SpaceGateway
from metaserver.domain.projects import without_foreign_names
from metaserver.domain.state import MetaState
from metaserver.domain.touches import Touches
from metaserver.features.pools.records import Pool
from metaserver.features.space.counting import PoolCount, count_pool
from metaserver.features.space.parts import Kind, Ledger
from metaserver.service.acting_key import is_visible, own_project
from metaserver.service.passes import in_slices

_FRESH_PARTS_MAX = 200  # a count with so few parts is not kept, unless it was slow
_SLOW_SECONDS = 1.0
_KEPT_FACTOR = 10  # times the duration of the count
_KEPT_SECONDS_MAX = 30.0


@dataclass
class SpaceCalls(Calls):
    _gateway: SpaceGateway
    _counts: dict[int, asyncio.Task[PoolSpace]] = field(default_factory=dict, init=False)

    @rpc(VIEWERS, Touches(pool="pool_name"))
    async def GetPoolSpace(self, request: pb.GetPoolSpaceRequest, _: Any) -> pb.PoolSpace:
        state = await self._replicator.read_barrier()
        pool = state.pool_of_name(request.pool_name)
        if pool is None:
            raise NotFoundError(f"There is no pool '{request.pool_name}'.", "See: curve pool list")
        if pool.pool_id not in self._counts:
            self._counts[pool.pool_id] = asyncio.create_task(self._count(state, pool))
        space = await asyncio.shield(self._counts[pool.pool_id])
        if own_project():
            space = await _of_project(self._state, space, own_project())
        end = request.skip + min(request.limit or SPACE_PARTS_MAX, SPACE_PARTS_MAX)
        parts = [
            message_from(pb.SpacePart, _visible(self._state, each))
            async for each in in_slices(space.parts[request.skip : end])
        ]
        return message_from(pb.PoolSpace, space, parts=parts)

    async def _count(self, state: MetaState, pool: Pool) -> PoolSpace:
        began, kept_seconds = clock.monotonic(), 0.0
        try:
            count = await count_pool(state, self._meta.health.heard(), self._gateway, pool)
            space = await _divide(self._state, pool, count)
            seconds = clock.monotonic() - began
            if seconds > _SLOW_SECONDS or space.part_count > _FRESH_PARTS_MAX:
                kept_seconds = min(_KEPT_FACTOR * seconds, _KEPT_SECONDS_MAX)
            return space
        finally:
            asyncio.get_running_loop().call_later(kept_seconds, self._counts.pop, pool.pool_id)


async def _divide(state: MetaState, pool: Pool, count: PoolCount) -> PoolSpace:
    ledger = Ledger(state)
    async for volume_id in in_slices(state.snapshots.of_pool(pool.pool_id)):
        if (record := state.volumes.get(volume_id)) and record.pool_id == pool.pool_id:
            ledger.add(record)
    parts: list[SpacePart] = []
    bytes_by_kind: Counter[str] = Counter()
    async for owner_id, space in in_slices(count.owners.items()):
        for part in ledger.parts_of(owner_id, space):
            bytes_by_kind[part.kind] += part.used_bytes
            if part.kind != Kind.FREEING:
                parts.append(part)
    bytes_by_kind[Kind.OVERHEAD] = max(0, count.counted_bytes - bytes_by_kind.total())
    bytes_by_kind[Kind.UNKNOWN] = sum(filter(None, count.uncounted.values()))
    notes = {
        Kind.FREEING: "Deleted data, whose space returns in the background.",
        Kind.OVERHEAD: "The stores' maps, partly filled blocks, and space for writes under way.",
        Kind.UNKNOWN: f"No replica of {len(count.uncounted)} copysets was counted; this is their "
        "last report. See: curve health",
    }
    for kind, note in notes.items():
        if bytes_by_kind[kind]:
            parts.append(SpacePart(kind, "", 0, bytes_by_kind[kind], note=note))
    parts.sort(key=lambda part: (-part.used_bytes, part.volume_id))
    return PoolSpace(
        used_bytes=None if None in count.uncounted.values() else bytes_by_kind.total(),
        is_estimate=bool(count.uncounted),
        counted_at_ms=clock.now_ms(),
        bytes_by_kind=+bytes_by_kind,
        part_count=len(parts),
        parts=tuple(parts),
    )


async def _of_project(state: MetaState, space: PoolSpace, project: str) -> PoolSpace:
    """The parts that have the project's names. Their notes may mention other projects' clones."""
    parts = [
        replace(each, note=without_foreign_names(state, project, each.note))
        async for each in in_slices(space.parts)
        if name_prefix(each.name) == project
    ]
    bytes_by_kind: Counter[str] = Counter()
    for part in parts:
        bytes_by_kind[part.kind] += part.used_bytes
    return replace(
        space,
        used_bytes=None if space.used_bytes is None else bytes_by_kind.total(),
        bytes_by_kind=bytes_by_kind,
        part_count=len(parts),
        parts=tuple(parts),
    )


def _visible(state: MetaState, part: SpacePart) -> SpacePart:
    """A volume that moves has data in two pools, but belongs to the keys of only one."""
    if part.volume_id in state.volumes and not is_visible(state, part.volume_id):
        return SpacePart(part.kind, "", 0, part.used_bytes, note="Its volume is in another pool.")
    return part
