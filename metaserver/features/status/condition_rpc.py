"""The RPC that says how volumes are doing, and how much of them is used.

It makes one call to each chunkserver that is up, however many volumes are asked for. It works out
which copysets a volume reaches only while something is wrong in its pool. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import CONDITION_VOLUMES_MAX
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.data_loss import LOST_HEALTH, loss_problem, one_copy_since
from metaserver.api.conditions import is_assigned
from metaserver.api.rpc import VIEWERS, Calls, rpc, to
from metaserver.domain import ties
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.domain.reach import reached_indexes
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.gateways.duties import Gateways
from metaserver.features.pools.records import Copyset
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


@dataclass(frozen=True, slots=True)
class _Reach:
    """What holds for the copysets of a volume. The large volumes of a pool share one."""

    counts: CopysetCounts = _SOUND
    is_full: bool = False
    one_copy_since_ms: int = 0
    store_ids: Set[bytes] = frozenset()
    answering_mean: float = 0.0  # replicas of a copyset whose stores have told their space


def _reach_of(
    copysets: Sequence[Copyset],
    degraded: Mapping[int, CopysetCounts],
    full: Set[int],
    alone: Mapping[int, int],
    answering: Set[bytes],
) -> _Reach:
    ids = [each.copyset_id for each in copysets]
    replicas = [store_id for each in copysets for store_id in each.replicas]
    troubles = [degraded[i] for i in ids if i in degraded]
    counts = CopysetCounts(
        len(troubles),
        len(troubles),
        sum(each.at_risk for each in troubles),
        sum(each.without_leader for each in troubles),
        sum(each.cut_off for each in troubles),
    )
    return _Reach(
        counts,
        not full.isdisjoint(ids),
        min((alone[i] for i in ids if i in alone), default=0),
        set(replicas),
        sum(map(answering.__contains__, replicas)) / max(1, len(ids)),
    )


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
        stores_of, copysets_of = {}, {}
        for pool_id in {volume.pool_id for volume in volumes}:
            copysets = list(ties.as_returned(state, state.copysets_of(state.pools[pool_id])))
            copysets_of[pool_id] = copysets
            stores_of[pool_id] = {store for copyset in copysets for store in copyset.replicas}
        alone = {each.copyset_id: each.alone_since_ms for each in ties.with_one_copy(state)}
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
        reaches: dict[tuple[int, frozenset[int]], _Reach] = {}
        async for listed in in_slices(volumes):
            state, volume_id = self._state, listed.volume_id
            volume = state.volumes.get(volume_id)
            if volume is None:
                continue
            pool_id = listed.pool_id  # the volume may have moved to another pool meanwhile
            is_whole, reach = pool_id in whole_pools, _Reach()
            if pool_id in troubled_pools or not is_whole:
                key = pool_id, reached_indexes(tables.pools[pool_id], listed)
                if key not in reaches:
                    own = [copysets_of[pool_id][index] for index in key[1]]
                    reaches[key] = _reach_of(own, degraded, full, alone, space.keys())
                reach = reaches[key]
            health, problem = self._health(
                volume,
                reach,
                is_stalled=volume_id in stalled,
                has_lost_sectors=volume_id in unreadable,
            )
            if not unheard.isdisjoint(reach.store_ids):
                health, problem = "unknown", "A new leader has not heard all its chunkservers yet."
            if request.without_healthy and health == "healthy":
                continue
            condition = answer.volumes.add(volume_id=volume_id, health=health, problem=problem)
            condition.one_copy_since_ms = reach.one_copy_since_ms
            if request.without_space:
                continue
            copies: float = state.pools[volume.pool_id].replica_count
            if not is_whole:
                condition.is_estimate = not reach.store_ids <= space.keys()
                copies = reach.answering_mean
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
        reach: _Reach,
        *,
        is_stalled: bool,
        has_lost_sectors: bool,
    ) -> tuple[str, str]:
        """The worst that is true of the volume, and why."""
        state, counts = self._state, reach.counts
        if counts.without_leader:
            verb = "has" if counts.without_leader == 1 else "have"
            problem = f"{counts.without_leader} of its copysets {verb} no leader."
            return "unavailable", f"{problem} {_SEE}"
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
        if reach.is_full:
            return "full", f"Some of its copysets refuse writes that need new space. {_SEE}"
        if is_stalled:
            return "stalled", f"A client reports requests that get no answer. {_SEE}"
        if volume.loss_mark:
            return LOST_HEALTH, loss_problem(volume.name, volume.loss_mark)
        if has_lost_sectors:
            return LOST_HEALTH, f"No replica has some of its sectors, so their reads fail. {_SEE}"
        if reach.one_copy_since_ms:
            since = one_copy_since(reach.one_copy_since_ms, clock.now_ms())
            return "at risk", f"Some of its data has had one current copy {since}. {_SEE}"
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
