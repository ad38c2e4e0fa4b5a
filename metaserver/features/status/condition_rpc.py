"""The RPC that says how volumes are doing, and how much of them is used.

It makes one call to each chunkserver that is up, however many volumes are asked for. It works out
which copysets a volume reaches only while something is wrong in its pool. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from curve_py.access.key import Role
from curve_py.base.types import CONDITION_VOLUMES_MAX
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.data_loss import LOST_HEALTH, loss_problem
from metaserver.api.conditions import is_assigned
from metaserver.api.rpc import VIEWERS, Calls, rpc, to
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.domain.reach import reached_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.gateways.duties import Gateways
from metaserver.features.shares.duties import Shares
from metaserver.features.status.copyset_condition import CopysetCounts, degraded_copysets
from metaserver.features.status.pool_space import full_copysets
from metaserver.features.transfers.workers import Workers
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import acting_key, is_visible
from metaserver.service.passes import in_slices
from metaserver.service.unreadable import with_lost_sectors

_SEE = "See: curve health"
_SOUND = CopysetCounts()


@dataclass
class ConditionCalls(Calls):
    _workers: Workers
    _shares: Shares
    _gateways: Gateways

    @rpc(VIEWERS | to(Role.NODE))
    async def GetVolumeConditions(
        self, request: pb.GetVolumeConditionsRequest, _: Any
    ) -> pb.VolumeConditions:
        if len(request.volume_ids) > CONDITION_VOLUMES_MAX:
            raise InvalidError(f"One call reports on at most {CONDITION_VOLUMES_MAX} volumes.")
        state = await self._replicator.read_barrier()
        volumes = _own_volumes(state, request.volume_ids)
        stores_of = {}
        for pool_id in {volume.pool_id for volume in volumes}:
            copysets = state.copysets_of(state.pools[pool_id])
            stores_of[pool_id] = {store for copyset in copysets for store in copyset.replicas}
        heard = self._meta.health.heard()
        tables = Tables.of(state)
        unheard = {i for i in state.chunkservers if heard.state_of(i) is StoreState.UNKNOWN}
        asked = set() if request.without_space else set().union(*stores_of.values())
        degraded, full, space = await asyncio.gather(
            asyncio.to_thread(degraded_copysets, tables, heard),
            asyncio.to_thread(full_copysets, tables, heard),
            self._space(asked, volumes),
        )
        troubled_pools = {copyset_id >> 32 for copyset_id in (*degraded, *full)}
        stalled = {volume_id for volume_id, _ in self._meta.health.stalls.current()}
        unreadable = with_lost_sectors(state, self._meta.health)
        known = state.chunkservers.keys() - unheard if request.without_space else set(space)
        answer = pb.VolumeConditions()
        whole_pools = {pool_id for pool_id, stores in stores_of.items() if stores <= known}
        async for volume_id in in_slices(each.volume_id for each in volumes):
            state = self._state
            volume = state.volumes.get(volume_id)
            if volume is None:
                continue
            is_whole = volume.pool_id in whole_pools
            is_sound = is_whole and volume.pool_id not in troubled_pools
            reach = [] if is_sound else reached_copysets(state, volume)
            counts = sum((degraded.get(c.copyset_id, _SOUND) for c in reach), _SOUND)
            is_full = any(each.copyset_id in full for each in reach)
            health, problem = self._health(
                volume,
                counts,
                is_stalled=volume_id in stalled,
                is_full=is_full,
                has_lost_sectors=volume_id in unreadable,
            )
            if unheard and any(unheard.intersection(each.replicas) for each in reach):
                health, problem = "unknown", "A new leader has not heard all its chunkservers yet."
            if request.without_healthy and health == "healthy":
                continue
            condition = answer.volumes.add(volume_id=volume_id, health=health, problem=problem)
            if request.without_space:
                continue
            copies: float = state.pools[volume.pool_id].replica_count
            if not is_whole:
                condition.is_estimate = any(s not in space for c in reach for s in c.replicas)
                copies = sum(s in space for c in reach for s in c.replicas) / max(1, len(reach))
            if copies:
                condition.used_bytes = round(
                    sum(each[volume_id] for each in space.values()) / copies
                )
        return answer

    async def _space(
        self, store_ids: set[bytes], volumes: list[Volume]
    ) -> Mapping[bytes, Mapping[int, int]]:
        """The bytes of each volume, for the stores that have answered."""
        found: dict[bytes, dict[int, int]] = {}
        volume_ids = [each.volume_id for each in volumes]

        async def ask(store_id: bytes) -> None:
            store = self._state.chunkservers.get(store_id)
            if store and self._meta.health.state_of(store_id) is StoreState.UP:
                with contextlib.suppress(UnreachableError):
                    if sizes := await self._meta.gateway.volumes_bytes(
                        store.admin_address, store_id, [each.data_id for each in volumes]
                    ):
                        found[store_id] = dict(zip(volume_ids, sizes, strict=True))

        await asyncio.gather(*map(ask, store_ids))
        return found

    def _health(
        self,
        volume: Volume,
        counts: CopysetCounts,
        *,
        is_stalled: bool,
        is_full: bool,
        has_lost_sectors: bool,
    ) -> tuple[str, str]:
        """The worst that is true of the volume, and why."""
        state = self._state
        if counts.without_leader:
            return "unavailable", f"{counts.without_leader} of its copysets have no leader. {_SEE}"
        if volume.volume_id in state.snapshots.damaged:
            return "damaged", f"A forced reconfiguration has lost a part of it. {_SEE}"
        if load := state.load_of(volume.volume_id):
            word, _, progress = self._workers.view(load)
            if word in ("failed", "waiting"):
                health = "load failed" if word == "failed" else "load waits"
                return health, f"{progress.error} {progress.remedy}".strip()
        share, export = state.shares.get(volume.volume_id), state.exports.get(volume.volume_id)
        problem = self._shares.heartbeats.problem_of(share, volume) if share else ""
        if export and not problem:
            problem = self._gateways.heartbeats.problem_of(export, volume)
        if problem:
            return "not served", problem
        if is_full:
            return "full", f"Some of its copysets refuse writes that need new space. {_SEE}"
        if is_stalled:
            return "stalled", f"A client reports requests that get no answer. {_SEE}"
        if volume.loss_mark:
            return LOST_HEALTH, loss_problem(volume.name, volume.loss_mark)
        if has_lost_sectors:
            return LOST_HEALTH, f"No replica has some of its sectors, so their reads fail. {_SEE}"
        if counts.at_risk:
            return (
                "at risk",
                f"One more failure would stop {counts.at_risk} of its copysets. {_SEE}",
            )
        if counts.degraded:
            return "degraded", f"{counts.degraded} of its copysets lack a replica. {_SEE}"
        return "healthy", ""


def _own_volumes(state: MetaState, volume_ids: Sequence[int]) -> list[Volume]:
    key = acting_key.get()
    return [
        volume
        for volume in filter(None, map(state.volumes.get, dict.fromkeys(volume_ids)))
        if is_visible(state, volume.volume_id)
        and (not key or key.role is not Role.NODE or is_assigned(state, key, volume))
    ]
