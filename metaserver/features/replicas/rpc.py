"""The RPCs about copysets and their moves."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.rpc import ALL, SERVERS, VIEWERS, Calls, rpc
from metaserver.domain.reach import fenced_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME_ID
from metaserver.features.chunkservers.convert import STATES
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.convert import tasks_message
from metaserver.features.replicas.journal import Journal
from metaserver.features.replicas.records import Tie
from metaserver.features.replicas.tie_breaks import TIES_MAX, TieBreaks
from metaserver.features.transfers.convert import transfer_page
from metaserver.features.transfers.workers import Workers
from metaserver.service.health import Health
from metaserver.service.passes import in_slices


@dataclass
class ReplicaCalls(Calls):
    _journal: Journal
    _workers: Workers
    _ties: TieBreaks

    @rpc(SERVERS)
    async def BreakTies(self, request: pb.BreakTiesRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        self._meta.require_cluster(request.cluster_id)
        if len(request.ties) > TIES_MAX:
            raise InvalidError(f"A request names at most {TIES_MAX} copysets.", "Ask in parts.")
        asked = [Tie(each.copyset_id, each.term, each.other_store_id) for each in request.ties]
        await self._ties.ask(request.store_id, asked)
        return Empty()

    @rpc(ALL, VOLUME_ID)
    async def ListCopysets(
        self, request: pb.ListCopysetsRequest, _: Any
    ) -> pb.ListCopysetsResponse:
        state = await self._replicator.read_barrier()
        answer = pb.ListCopysetsResponse()
        copysets: Iterable[Copyset] = state.copysets.values()
        if request.volume_id:
            copysets = fenced_copysets(state, await self._meta.get_volume("", request.volume_id))
        wanted = [
            copyset
            for copyset in copysets
            if request.pool_id in (0, copyset.copyset_id >> 32)
            and request.copyset_id in (0, copyset.copyset_id)
        ]
        async for copyset in in_slices(wanted):
            answer.copysets.append(copyset_message(state, self._meta.health, copyset))
        return answer

    @rpc(VIEWERS)
    async def ListTasks(self, request: pb.ListTasksRequest, _: Any) -> pb.ListTasksResponse:
        state = await self._replicator.read_barrier()
        answer = tasks_message(state, self._journal)
        found, answer.next_after_id = await transfer_page(state, self._workers, request.page)
        answer.transfers.extend(found)
        return answer


def copyset_message(state: MetaState, health: Health, copyset: Copyset) -> pb.Copyset:
    message = pb.Copyset(
        id=copyset.copyset_id,
        pool_id=copyset.copyset_id >> 32,
        preferred_leader=copyset.preferred_leader,
        version=copyset.version,
    )
    leader = health.leader_of(copyset.copyset_id)
    lags: dict[bytes, int] = {}
    if leader is not None:
        message.term, message.leader_store_id = leader
        heartbeat = health.heartbeat(leader[1])
        report = heartbeat.replicas.get(copyset.copyset_id) if heartbeat else None
        lags = {peer.store_id: peer.lag_entries for peer in report.peers} if report else {}
    for store_id in state.members_of(copyset):
        chunkserver = state.chunkservers[store_id]
        replica = message.replicas.add(
            store_id=store_id,
            data_address=chunkserver.data_address,
            state=STATES[health.state_of(store_id)],
            lag_entries=lags.get(store_id, 0),
        )
        heartbeat = health.heartbeat(store_id)
        report = heartbeat.replicas.get(copyset.copyset_id) if heartbeat else None
        if report is not None:
            replica.report.CopyFrom(report)
    return message
