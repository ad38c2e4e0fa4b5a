"""curve.v1.MetaService: parse, call the service, convert. Errors are mapped by the guard around it.

Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import replace
from itertools import islice
from typing import Any

from curve_py.access.credential import Credential
from curve_py.access.keyring import Adoption, Keyring
from curve_py.errors import ConflictError, FencedError, InvalidError, NotFoundError
from curve_py.features import FEATURES, feature_named, feature_names
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.activity_pb2 import Activity, GetActivityRequest
from curve_py.proto.common_pb2 import Empty
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.qos import QosLimits, check_limits
from curve_py.service.callers import caller
from curve_py.types import ACTIVITY_VOLUMES_MAX, TRACE_MS_MAX
from curve_py.version import VERSION
from metaserver.adapters import log_version
from metaserver.bootstrap import Member, SnapshotParts
from metaserver.domain import admin_commands, limits
from metaserver.domain import commands as cmd
from metaserver.domain.entities import (
    Chunkserver,
    Copyset,
    Deleted,
    Detached,
    Volume,
)
from metaserver.domain.features import automatic_features
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import NodeView, RaftNode
from metaserver.domain.progress import progress_of
from metaserver.domain.reach import fenced_copysets
from metaserver.domain.scheduler import Tables
from metaserver.domain.state import MetaState
from metaserver.entrypoints import convert, convert_snapshots, convert_tasks, convert_transfers
from metaserver.entrypoints.authorization import copies
from metaserver.entrypoints.event_servicer import EventServicer
from metaserver.entrypoints.gateway_servicer import GatewayServicer
from metaserver.entrypoints.pool_servicer import PoolServicer
from metaserver.entrypoints.restore_servicer import RestoreServicer
from metaserver.entrypoints.share_servicer import ShareServicer
from metaserver.entrypoints.snapshot_servicer import SnapshotServicer
from metaserver.entrypoints.transfer_servicer import TransferServicer
from metaserver.entrypoints.trash_servicer import TrashServicer
from metaserver.service.activity import ActivityMeter
from metaserver.service.audit import record_change
from metaserver.service.backup_notes import BackupNotes
from metaserver.service.copyset_condition import CopysetCounts, count_by_pool
from metaserver.service.disk_classes import hear_disk_class
from metaserver.service.event_texts import Text
from metaserver.service.gateways import Gateways
from metaserver.service.headroom import Headroom
from metaserver.service.health import ReportOrder
from metaserver.service.inspections import Inspections
from metaserver.service.journal import Journal
from metaserver.service.maintenance import Maintenance
from metaserver.service.metadata_restore import MetadataRestore
from metaserver.service.metaserver import Metaserver, check_chunkserver, now_ms
from metaserver.service.pools import Pools
from metaserver.service.shares import Shares
from metaserver.service.workers import Workers
from metaserver.service.write_offs import WriteOffs

_ROLES = {
    "follower": pb.NODE_ROLE_FOLLOWER,
    "candidate": pb.NODE_ROLE_CANDIDATE,
    "leader": pb.NODE_ROLE_LEADER,
    "learner": pb.NODE_ROLE_LEARNER,
    "joining": pb.NODE_ROLE_JOINING,
}
_LIST_DEFAULT = 1000
_LIST_MAX = 10_000
_COPIES_MAX = 100
_WRITE_OFFS_AT_ONCE = 64
# Messages made before other work gets its turn.
_MESSAGES_PER_SLICE = 200
_HOLDER_CHARACTERS_MAX = 256
_CROWDED_ABOVE = 256  # chunkservers; each heartbeat costs the leader most of a millisecond


def _member_state(member: Member, view: NodeView) -> pb.MemberState:
    if member.leaving:
        return pb.MEMBER_STATE_LEAVING
    if member.node_id in view.learners:
        return pb.MEMBER_STATE_BEING_FILLED
    return pb.MEMBER_STATE_VOTER if member.node_id in view.voters else pb.MEMBER_STATE_JOINING


def _ticket_issuer(keyring: Keyring) -> Keyring | None:
    """None if this call gets no ticket. A ticket is a secret, so it travels only over TLS."""
    who = caller.get()
    return keyring if keyring.access >= Adoption.USED and who and who.tls else None


class MetaServicer(
    PoolServicer,
    TrashServicer,
    ShareServicer,
    GatewayServicer,
    SnapshotServicer,
    TransferServicer,
    EventServicer,
    RestoreServicer,
):
    """One per process."""

    def __init__(
        self,
        metaserver: Metaserver,
        journal: Journal,
        write_offs: WriteOffs,
        inspections: Inspections,
        headroom: Headroom,
        pools: Pools,
        shares: Shares,
        gateways: Gateways,
        snapshots: SnapshotParts,
        workers: Workers,
        backup_notes: BackupNotes,
        activity: ActivityMeter,
        restore: MetadataRestore,
        node: RaftNode,
        node_id: bytes,
        members: Sequence[Member],
        grpc_address: str,
        http_address: str,
        credential: Credential,
    ) -> None:
        PoolServicer.__init__(self, metaserver, pools, members, credential)
        ShareServicer.__init__(self, metaserver, shares, members, credential)
        GatewayServicer.__init__(self, metaserver, gateways, members, credential)
        SnapshotServicer.__init__(self, metaserver, snapshots, shares, members, credential)
        TransferServicer.__init__(
            self, metaserver, workers, backup_notes, snapshots.clones, members, credential
        )
        RestoreServicer.__init__(self, restore)
        self._health = metaserver.health
        self._journal = journal
        self._maintenance = Maintenance(metaserver)
        self._activity = activity
        self._write_offs = write_offs
        self._inspections = inspections
        self._headroom = headroom
        self._node = node
        self._node_id = node_id
        self._grpc_address = grpc_address
        self._http_address = http_address

    # --- Cluster --------------------------------------------------------------------------------

    async def GetNodeStatus(self, request: pb.GetNodeStatusRequest, _: Any) -> pb.NodeStatus:
        convert.check_header(request.header)
        return self._node_status()

    async def GetClusterInfo(self, request: pb.GetClusterInfoRequest, _: Any) -> pb.ClusterInfo:
        convert.check_header(request.header)
        await self._replicator.read_barrier()
        return self._cluster_info()

    async def GetClusterStatus(
        self, request: pb.GetClusterStatusRequest, _: Any
    ) -> pb.ClusterStatus:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        servers = self._chunkserver_messages(state)
        there = [server for server in servers if server.life != pb.CHUNKSERVER_LIFE_REMOVED]
        by_pool = await asyncio.to_thread(count_by_pool, Tables.of(state), self._health.heard())
        counts = sum(by_pool.values(), CopysetCounts())
        return pb.ClusterStatus(
            cluster=self._cluster_info(),
            leader=self._node_status(),
            chunkservers=servers,
            pools=[convert.pool_message(state, pool) for pool in state.pools.values()],
            volume_count=state.plain_volume_count,
            volume_bytes=state.volume_bytes,
            attachment_count=state.attachment_count,
            deletions_pending=len(state.deletions),
            capacity_bytes=sum(server.capacity_bytes for server in there),
            used_bytes=sum(server.usage.used_bytes for server in there),
            copysets_total=counts.total,
            copysets_with_leader=counts.with_leader,
            copysets_degraded=counts.degraded,
            copysets_at_risk=counts.at_risk,
            recovery=convert_tasks.progress_message(self._journal.progress()),
            pool_conditions=[convert.pool_condition_message(*each) for each in by_pool.items()],
            snapshots=convert_snapshots.summary_message(state),
            transfers=convert_transfers.summary_message(
                state, self._workers, self._backup_notes.shown()
            ),
            share_count=len(state.shares),
            gateway_count=len(state.gateways),
            export_count=len(state.exports),
            metadata_reverted=self._replicator.is_reverted,
            foreign_chunkservers=self._meta.foreign_stores.addresses(),
            features_required=state.agreement.required,
            features_enabled=state.agreement.enabled,
            features_automatic=automatic_features(state),
            copies=list(islice(self._meta.instances.copies(), _COPIES_MAX)),
        )

    async def EnableFeature(self, request: pb.EnableFeatureRequest, _: Any) -> Empty:
        convert.check_header(request.header)
        before = (await self._replicator.read_barrier()).agreement.enabled
        feature = feature_named(request.name) if request.HasField("name") else FEATURES[-1]
        await self._meta.features.require(feature)
        for name in feature_names(self._replicator.state.agreement.enabled & ~before):
            await record_change(self._replicator, Text("feature.enable", name))
        return Empty()

    async def HoldName(self, request: pb.HoldNameRequest, _: Any) -> pb.HoldNameResponse:
        convert.check_header(request.header)
        self._replicator.require_leader()
        instances, instance, who = self._meta.instances, request.header.instance, caller.get()
        assert who is not None
        name = copies.name_of(self._replicator.state, who, instance)
        verdict = instances.judge(name, instance, who.address)
        return pb.HoldNameResponse(
            standing=verdict.standing,
            refusal=verdict.refusal,
            remedy=verdict.remedy,
            again_ms=int(1000 * instances.again_seconds(name, verdict)),
        )

    def _cluster_info(self) -> pb.ClusterInfo:
        cluster = self._replicator.state.cluster
        info = pb.ClusterInfo(metaservers=self._member_messages(self._node.status()))
        if cluster is not None:
            info.cluster_id = cluster.cluster_id
            info.name = cluster.name
            info.created_at_ms = cluster.created_at_ms
            info.copied_at_ms = self._backup_notes.incarnation().copied_at_ms
        return info

    def _node_status(self) -> pb.NodeStatus:
        view = self._node.status()
        replicator = self._replicator
        state = replicator.state
        return pb.NodeStatus(
            node_id=self._node_id,
            role=_ROLES.get(view.role, pb.NODE_ROLE_UNSPECIFIED),
            term=view.term,
            leader_node_id=replicator.leader_id or b"",
            leader_address=replicator.leader_address(),
            cluster_id=state.cluster.cluster_id if state.cluster else b"",
            commit_index=view.commit_index,
            applied_index=replicator.applied_index,
            first_index=view.first_index,
            last_index=view.last_index,
            snapshot_index=replicator.snapshot_index,
            wal_bytes=view.wal_bytes,
            volume_count=state.plain_volume_count,
            pid=os.getpid(),
            hostname=socket.gethostname(),
            grpc_address=self._grpc_address,
            http_address=self._http_address,
            members=self._member_messages(view),
            log_version=log_version.LOG_VERSION,
            version=VERSION,
        )

    def _member_messages(self, view: NodeView) -> list[pb.MetaserverMember]:
        """Those of the list, then members that are not in it."""
        lags = dict(view.lag_entries)
        listed = {member.node_id for member in self._members}
        others = [Member(i, "", "", True) for i in view.voters + view.learners if i not in listed]
        return [
            pb.MetaserverMember(
                node_id=member.node_id,
                grpc_address=member.grpc_address,
                peer_address=member.peer_address,
                is_leader=member.node_id == self._replicator.leader_id,
                lag_entries=lags.get(member.node_id, 0),
                state=_member_state(member, view),
            )
            for member in [*self._members, *others]
        ]

    # --- Chunkservers, pools, copysets ----------------------------------------------------------

    async def RegisterChunkserver(
        self, request: pb.RegisterChunkserverRequest, _: Any
    ) -> pb.RegisterChunkserverResponse:
        convert.check_header(request.header)
        offered = Chunkserver(
            store_id=request.store_id,
            data_address=request.data_address,
            admin_address=request.admin_address,
            http_address=request.http_address,
            zone=request.zone,
            server=request.server,
            capacity_bytes=request.capacity_bytes,
            registered_at_ms=0,
        )
        if self._replicator.awaits_restore:
            check_chunkserver(offered)
            self._restore.surveyor.hear(request.cluster_id, offered)
        self._replicator.require_leader()
        self._meta.require_cluster(request.cluster_id)
        await self._replicator.hear_witness(request.metadata_progress)
        self._meta.foreign_stores.check(self._replicator.state, offered, request.copyset_ids)
        self._meta.features.check_program(
            request.data_address, request.version, request.features.supported
        )
        chunkserver = await self._meta.register_chunkserver(offered)
        await hear_disk_class(self._meta, request.store_id, request.disk_class)
        if request.reverted:
            self._meta.marks.admit_reverted(request.store_id)
        return pb.RegisterChunkserverResponse(
            chunkserver=convert.chunkserver_message(self._health, chunkserver, 0),
            mark=self._meta.marks.mark_of(request.store_id),
        )

    async def Heartbeat(self, request: pb.HeartbeatRequest, _: Any) -> pb.HeartbeatResponse:
        convert.check_header(request.header)
        if self._replicator.awaits_restore:
            raise NotFoundError("The restore needs this chunkserver's addresses.", "Register it.")
        self._replicator.require_leader()
        self._meta.require_cluster(request.cluster_id)
        self._meta.check_version(request.topology_version)
        state = self._replicator.state
        known = state.chunkservers.get(request.store_id)
        if known is None:
            raise NotFoundError("This chunkserver is not registered.", "Register it first.")
        if known.is_removed:
            raise FencedError(
                "This chunkserver was removed from the cluster.",
                "Make a new store: a removed one is never let in again.",
            )
        if request.incarnation == 0:
            self._health.check_silent(request.store_id)
        await hear_disk_class(self._meta, request.store_id, request.disk_class)
        self._meta.marks.hear(request)
        known_number = self._health.record(
            request.store_id,
            request.incarnation,
            request.topology_version,
            request.report,
            request.pid,
            request.hostname,
            ReportOrder(
                request.report_number, request.report_since, tuple(request.gone_copyset_ids)
            ),
            request.version,
            request.scrub_findings if request.HasField("scrub_findings") else None,
        )
        return pb.HeartbeatResponse(
            topology_version=state.counters.topology_version,
            report_known=known_number,
            mark=self._meta.marks.mark_of(request.store_id),
            metadata_progress=b"" if self._replicator.is_reverted else progress_of(state),
            crowded=len(state.chunkservers) > _CROWDED_ABOVE,
            hand_overs=[
                pb.HandOver(copyset_id=copyset_id, to_store_id=heir)
                for copyset_id, heir in self._health.hand_overs(request.store_id, state.copysets)
            ],
        )

    async def ListChunkservers(
        self, request: pb.ListChunkserversRequest, _: Any
    ) -> pb.ListChunkserversResponse:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        return pb.ListChunkserversResponse(chunkservers=self._chunkserver_messages(state))

    def _chunkserver_messages(self, state: MetaState) -> list[pb.Chunkserver]:
        assigned = convert.count_assigned(state)
        return [
            convert.chunkserver_message(self._health, c, assigned[c.store_id])
            for c in state.chunkservers.values()
        ]

    async def DrainChunkserver(self, request: pb.DrainChunkserverRequest, _: Any) -> pb.Chunkserver:
        return await self._change_life(
            cmd.DrainChunkserver(
                convert.request_id_of(request.header), request.store_id, not request.undrain
            )
        )

    async def RemoveChunkserver(
        self, request: pb.RemoveChunkserverRequest, _: Any
    ) -> pb.Chunkserver:
        self._replicator.require_leader()  # nobody else hears of chunkservers
        if request.lost:
            self._health.check_heard([request.store_id])
            if self._health.state_of(request.store_id) is StoreState.UP:
                raise ConflictError(
                    "The chunkserver is up, or was a moment ago: what it holds is not lost.",
                    "Drain it, or stop it for good.",
                )
        removed = await self._change_life(
            cmd.RemoveChunkserver(
                convert.request_id_of(request.header), request.store_id, request.lost
            )
        )
        self._health.forget(request.store_id)
        return removed

    async def SetMaintenance(
        self, request: pb.SetMaintenanceRequest, _: Any
    ) -> pb.ListChunkserversResponse:
        request_id = convert.request_id_of(request.header)
        if not 1 <= len(request.store_ids) <= limits.MAINTENANCE_STORES_MAX:
            raise InvalidError(f"Name 1 to {limits.MAINTENANCE_STORES_MAX} chunkservers.")
        if request.seconds > limits.MAINTENANCE_SECONDS_MAX:
            raise InvalidError(
                f"A maintenance lasts at most {limits.MAINTENANCE_SECONDS_MAX // 3600} hours.",
                "Extend it before it ends, or drain the chunkserver.",
            )
        store_ids = tuple(dict.fromkeys(request.store_ids))
        seconds = request.seconds or limits.MAINTENANCE_SECONDS_DEFAULT
        until_ms = 0 if request.off else now_ms() + 1000 * seconds
        await self._maintenance.set(admin_commands.SetMaintenance(request_id, store_ids, until_ms))
        by_id = {c.store_id: c for c in self._chunkserver_messages(self._replicator.state)}
        return pb.ListChunkserversResponse(chunkservers=[by_id[i] for i in store_ids])

    async def RecoverCopysets(
        self, request: pb.RecoverCopysetsRequest, _: Any
    ) -> pb.RecoverCopysetsResponse:
        convert.check_header(request.header)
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
                cmd.WriteOffMembers(c, reverted=c in reverted)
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
                if s not in left or copyset_id in self._health.reverted.get(s, ())
            ],
            left_store_ids=left,
            under_way=copyset_id in state.write_offs,
            waits_for=self._write_offs.waits.get(copyset_id, ""),
        )

    async def _change_life(
        self, command: cmd.DrainChunkserver | cmd.RemoveChunkserver
    ) -> pb.Chunkserver:
        result = await self._meta.change(command)
        assert isinstance(result, Chunkserver)
        assigned = convert.count_assigned(self._replicator.state)
        return convert.chunkserver_message(self._health, result, assigned[result.store_id])

    async def ListTasks(self, request: pb.ListTasksRequest, _: Any) -> pb.ListTasksResponse:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        answer = convert_tasks.tasks_message(state, self._journal)
        answer.transfers.extend(convert_transfers.transfer_messages(state, self._workers))
        return answer

    async def ScrubStores(self, request: pb.ScrubStoresRequest, _: Any) -> pb.ScrubStoresResponse:
        convert.check_header(request.header)
        return await self._inspections.scrub(
            list(request.store_ids), request.start, request.bytes_per_second
        )

    async def CheckCopyset(self, request: pb.CheckCopysetRequest, _: Any) -> pb.CopysetCheck:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
        volume = await self._meta.get_volume(request.name, request.volume_id)
        return await self._inspections.check(volume, request.copyset_id)

    async def GetActivity(self, request: GetActivityRequest, _: Any) -> Activity:
        convert.check_header(request.header)
        limit = min(request.limit or 100, ACTIVITY_VOLUMES_MAX)
        return await self._activity.get(set(request.volume_ids), limit)

    async def TraceVolume(self, request: pb.TraceVolumeRequest, _: Any) -> pb.VolumeTrace:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
        if not 0 < request.duration_ms <= TRACE_MS_MAX:
            raise InvalidError(f"The time of a trace is 1 to {TRACE_MS_MAX} ms.")
        volume = await self._meta.get_volume(request.name, request.volume_id)
        return await self._inspections.trace(volume, request.duration_ms)

    async def ListCopysets(
        self, request: pb.ListCopysetsRequest, _: Any
    ) -> pb.ListCopysetsResponse:
        convert.check_header(request.header)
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
        for number, copyset in enumerate(wanted, 1):
            answer.copysets.append(convert.copyset_message(state, self._health, copyset))
            if number % _MESSAGES_PER_SLICE == 0:
                await asyncio.sleep(0)
        return answer

    # --- Volumes --------------------------------------------------------------------------------

    async def CreateVolume(self, request: pb.CreateVolumeRequest, _: Any) -> pb.Volume:
        command = convert.create_volume_command(request, convert.request_id_of(request.header))
        if request.schedules:
            await self._meta.features.require_layers()
            command = replace(command, schedules=await self._schedules_of(request.schedules))
        result = await self._meta.change(command)
        assert isinstance(result, Volume)
        return convert.volume_message(self._replicator.state, result)

    async def GetVolume(self, request: pb.GetVolumeRequest, _: Any) -> pb.Volume:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
        volume = await self._meta.get_volume(request.name, request.volume_id)
        return convert.volume_message(self._replicator.state, volume)

    async def ListVolumes(self, request: pb.ListVolumesRequest, _: Any) -> pb.ListVolumesResponse:
        convert.check_header(request.header)
        limit = min(request.limit or _LIST_DEFAULT, _LIST_MAX)
        volumes = await self._meta.list_volumes(request.after_volume_id, limit, request.node_id)
        state = self._replicator.state
        answer = pb.ListVolumesResponse()
        for number, volume in enumerate(volumes, 1):
            answer.volumes.append(convert.volume_message(state, volume))
            if number % _MESSAGES_PER_SLICE == 0:
                await asyncio.sleep(0)
        if len(volumes) == limit:
            answer.next_after_volume_id = volumes[-1].volume_id
        return answer

    async def ResizeVolume(self, request: pb.ResizeVolumeRequest, context: Any) -> pb.Volume:
        convert.check_reference(request.name, request.volume_id)
        result = await self._meta.resize(
            cmd.ResizeVolume(
                request_id=convert.request_id_of(request.header),
                name=request.name,
                volume_id=request.volume_id,
                size_bytes=request.size_bytes,
            ),
            convert.seconds_left(context),
        )
        assert isinstance(result, Volume)
        return convert.volume_message(self._replicator.state, result)

    async def SetVolumeQos(self, request: SetVolumeQosRequest, _: Any) -> pb.Volume:
        request_id = convert.request_id_of(request.header)
        convert.check_reference(request.name, request.volume_id)
        changes = {field.name: value for field, value in request.limits.ListFields()}
        check_limits(changes)
        result = await self._meta.change(
            cmd.SetVolumeQos(
                request_id, request.name, request.volume_id, QosLimits(**changes), tuple(changes)
            )
        )
        assert isinstance(result, Volume)
        return convert.volume_message(self._replicator.state, result)

    async def RenameVolume(self, request: pb.RenameVolumeRequest, _: Any) -> pb.Volume:
        request_id = convert.request_id_of(request.header)
        convert.check_reference(request.name, request.volume_id)
        remedy = "Unmount it there first, because its path changes with its name."
        await self._shares.check_unmounted(request.name, request.volume_id, remedy)
        result = await self._meta.change(
            admin_commands.RenameVolume(
                request_id, request.name, request.volume_id, request.new_name
            )
        )
        assert isinstance(result, Volume)
        return convert.volume_message(self._replicator.state, result)

    async def DeleteVolume(
        self, request: pb.DeleteVolumeRequest, _: Any
    ) -> pb.DeleteVolumeResponse:
        convert.check_reference(request.name, request.volume_id)
        if not request.force:
            remedy = "Unmount it there first; --force deletes it all the same."
            await self._shares.check_unmounted(request.name, request.volume_id, remedy)
        # Without any trash, the command keeps the form that older metaservers read.
        has_trash = any(p.settings.trash_seconds for p in self._replicator.state.pools.values())
        result = await self._meta.change(
            cmd.DeleteVolume(
                request_id=convert.request_id_of(request.header),
                name=request.name,
                volume_id=request.volume_id,
                force=request.force,
                trash_at_ms=now_ms() if has_trash and not request.skip_trash else 0,
            )
        )
        assert isinstance(result, Deleted)
        return pb.DeleteVolumeResponse(
            volume_id=result.volume_id, trash_expires_at_ms=result.trash_expires_at_ms
        )

    async def OpenHeadroom(self, request: pb.OpenHeadroomRequest, _: Any) -> pb.VolumeHeadroom:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
        volume = await self._meta.get_volume(request.name, request.volume_id)
        return await self._headroom.open(volume, request.seconds, request.automatic)

    async def GetVolumeUsage(self, request: pb.GetVolumeUsageRequest, _: Any) -> pb.VolumeUsage:
        convert.check_header(request.header)
        convert.check_reference(request.name, request.volume_id)
        volume = await self._meta.get_volume(request.name, request.volume_id)
        space = await self._meta.volume_space(volume)
        return pb.VolumeUsage(
            volume_id=volume.volume_id,
            size_bytes=volume.size_bytes,
            allocated_bytes=sum(size or 0 for size in space.values()),
            stores=[
                pb.StoreSpace(store_id=store, allocated_bytes=size or 0, unreachable=size is None)
                for store, size in space.items()
            ],
        )

    # --- Attachments (R12) ----------------------------------------------------------------------

    async def AttachVolume(
        self, request: pb.AttachVolumeRequest, context: Any
    ) -> pb.AttachVolumeResponse:
        convert.check_reference(request.name, request.volume_id)
        if not request.holder or len(request.holder) > _HOLDER_CHARACTERS_MAX:
            raise InvalidError(
                f"An attach names its holder in 1 to {_HOLDER_CHARACTERS_MAX} characters."
            )
        command = cmd.AttachVolume(
            request_id=convert.request_id_of(request.header),
            at_ms=now_ms(),
            name=request.name,
            volume_id=request.volume_id,
            mode=convert.mode_of(request.mode),
            holder=request.holder,
            refuse_when_attached=request.refuse_when_attached,
            node_id=request.node_id,
            published=request.published,
            continues=request.continues_attachment_id,
            gateway=request.gateway,
            gateway_generation=request.gateway_generation if request.gateway else 0,
        )
        answer = await self._meta.attach(
            command, convert.seconds_left(context), request.continues_epoch
        )
        issuer = _ticket_issuer(self._credential.keyring())
        return pb.AttachVolumeResponse(
            attachment=convert.attachment_message(answer.volume, answer.attachment),
            map=convert.map_message(
                self._meta.encode_map(answer.volume, answer.attachment, issuer)
            ),
            fenced=[convert.attachment_message(answer.volume, a) for a in answer.fenced],
        )

    async def DetachVolume(
        self, request: pb.DetachVolumeRequest, context: Any
    ) -> pb.DetachVolumeResponse:
        result = await self._meta.detach(
            cmd.DetachVolume(
                request_id=convert.request_id_of(request.header),
                volume_id=request.volume_id,
                attachment_id=request.attachment_id,
                attach_request_id=request.attach_request_id,
            )
        )
        assert isinstance(result, Detached)
        if request.wait_fenced:
            await self._meta.shut_out(result.volume_id, convert.seconds_left(context))
        return pb.DetachVolumeResponse(was_attached=result.was_attached)

    async def RegisterNode(self, request: pb.RegisterNodeRequest, _: Any) -> pb.Node:
        command = cmd.RegisterNode(
            request_id=convert.request_id_of(request.header),
            at_ms=now_ms(),
            node_id=request.node_id,
            zone=request.zone,
            volumes_max=request.volumes_max,
        )
        return convert.node_message(await self._meta.register_node(command))

    async def ListNodes(self, request: pb.ListNodesRequest, _: Any) -> pb.ListNodesResponse:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        return pb.ListNodesResponse(nodes=[convert.node_message(n) for n in state.nodes.values()])

    async def PublishVolume(self, request: pb.PublishVolumeRequest, context: Any) -> pb.Volume:
        convert.check_reference("", request.volume_id)
        command = cmd.PublishVolume(
            request_id=convert.request_id_of(request.header),
            at_ms=now_ms(),
            volume_id=request.volume_id,
            node_id=request.node_id,
            mode=convert.mode_of(request.mode),
            single_node=request.single_node,
        )
        if request.HasField("nvme_host"):
            await self._publish_export(command, request.nvme_host, convert.seconds_left(context))
        else:
            await self._meta.publish(command)
        volume = await self._meta.get_volume("", request.volume_id)
        return convert.volume_message(self._replicator.state, volume)

    async def UnpublishVolume(
        self, request: pb.UnpublishVolumeRequest, context: Any
    ) -> pb.UnpublishVolumeResponse:
        convert.check_reference("", request.volume_id)
        command = cmd.UnpublishVolume(
            request_id=convert.request_id_of(request.header),
            volume_id=request.volume_id,
            node_id=request.node_id,
        )
        result = await self._meta.unpublish(command, convert.seconds_left(context))
        return pb.UnpublishVolumeResponse(was_published=result.was_published)

    async def SetVolumeContent(self, request: pb.SetVolumeContentRequest, _: Any) -> pb.Volume:
        convert.check_reference("", request.volume_id)
        result = await self._meta.change(
            cmd.SetVolumeContent(
                request_id=convert.request_id_of(request.header),
                volume_id=request.volume_id,
                content=convert.content_of(request.content),
            )
        )
        assert isinstance(result, Volume)
        return convert.volume_message(self._replicator.state, result)

    async def GetVolumeMap(self, request: pb.GetVolumeMapRequest, _: Any) -> pb.VolumeMap:
        convert.check_header(request.header)
        issuer = _ticket_issuer(self._credential.keyring())
        return convert.map_message(
            await self._meta.volume_map(
                request.volume_id, request.attachment_id, request.epoch, issuer
            )
        )

    async def WatchVolumeMap(
        self, request: pb.WatchVolumeMapRequest, _: Any
    ) -> AsyncIterator[pb.VolumeMapEvent]:
        convert.check_header(request.header)
        # The stream ends with this keyring, so that the caller must be admitted under the next one
        # before it gets a ticket of that one.
        keyring = self._credential.keyring()
        maps = self._meta.watch_map(
            request.volume_id,
            request.attachment_id,
            request.epoch,
            request.known_map_version,
            _ticket_issuer(keyring),
            request.known_ticket_generation,
            lambda: self._credential.held() is keyring,
        )
        try:
            async for encoded in maps:
                yield pb.VolumeMapEvent(map=convert.map_message(encoded))
        except FencedError as error:
            yield pb.VolumeMapEvent(lost=pb.AttachmentLost(reason=error.message))
