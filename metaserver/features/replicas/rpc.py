"""The RPCs about copysets and their moves."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from curve_py.proto import meta_pb2 as pb
from metaserver.api.rpc import ALL, CLUSTER_ADMINS, VIEWERS, Calls, rpc
from metaserver.domain.reach import fenced_copysets
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME_ID
from metaserver.features.chunkservers.convert import STATES
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.commands import WriteOffMembers
from metaserver.features.replicas.convert import tasks_message
from metaserver.features.replicas.journal import Journal
from metaserver.features.replicas.write_offs import WriteOffs
from metaserver.features.transfers.convert import transfer_messages
from metaserver.features.transfers.workers import Workers
from metaserver.service.acting_key import is_task_visible, narrow
from metaserver.service.health import Health
from metaserver.service.passes import in_slices

_WRITE_OFFS_AT_ONCE = 64


@dataclass
class ReplicaCalls(Calls):
    _journal: Journal
    _write_offs: WriteOffs
    _workers: Workers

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
        answer.transfers.extend(transfer_messages(state, self._workers))
        narrow(answer.transfers, lambda each: is_task_visible(state, each.id))
        return answer

    @rpc(CLUSTER_ADMINS)
    async def RecoverCopysets(
        self, request: pb.RecoverCopysetsRequest, _: Any
    ) -> pb.RecoverCopysetsResponse:
        state = await self._replicator.read_barrier()
        needed = [
            copyset_id
            for copyset_id in self._write_offs.needed()
            if not request.copyset_ids or copyset_id in request.copyset_ids
        ]
        if request.accept_loss:
            reverted = self._write_offs.reverted()
            # A retry continues where the last try timed out.
            commands = [
                WriteOffMembers(c, reverted=c in reverted)
                for c in needed
                if c not in state.write_offs
            ]
            for first in range(0, len(commands), _WRITE_OFFS_AT_ONCE):
                part = commands[first : first + _WRITE_OFFS_AT_ONCE]
                await asyncio.gather(*(self._meta.change(command) for command in part))
        return pb.RecoverCopysetsResponse(
            copysets=[self._lost_majority(state, copyset_id) for copyset_id in needed]
        )

    def _lost_majority(self, state: MetaState, copyset_id: int) -> pb.LostMajority:
        left = self._write_offs.survivors(copyset_id)
        members = state.members_of(state.copysets[copyset_id])
        return pb.LostMajority(
            copyset_id=copyset_id,
            lost_store_ids=[
                s
                for s in members
                if s not in left or copyset_id in self._meta.health.reverted.get(s, ())
            ],
            left_store_ids=left,
            under_way=copyset_id in state.write_offs,
            waits_for=self._write_offs.waits.get(copyset_id, ""),
        )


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
