"""The RPCs about the state of this metaserver and of the whole cluster."""

from __future__ import annotations

import asyncio
import os
import socket
from collections import Counter
from collections.abc import Callable, Container, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, TypeVar

from curve_py.base import clock
from curve_py.base.chart import own_release
from curve_py.base.types import ACTIVITY_VOLUMES_MAX, POLICY_MARK, uuid_text
from curve_py.base.version import VERSION
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import snapshot_pb2, transfer_pb2
from curve_py.proto.activity_pb2 import Activity, GetActivityRequest
from curve_py.proto.health_pb2 import CrashLoop, Crowding, FileSystemSpace
from curve_py.rules.health.findings import LONG_MIGRATION_SECONDS
from metaserver.adapters import log_version
from metaserver.api.convert import schedule_message
from metaserver.api.rpc import ALL, VIEWERS, Calls, rpc
from metaserver.domain.log_version import NEWEST
from metaserver.domain.ports import NodeView, RaftNode
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.domain.transfers import is_paused
from metaserver.features.backups.commands.backups import overdue
from metaserver.features.backups.commands.owners import orphans
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.backups.rpc import damaged_message, orders_message
from metaserver.features.chunkservers.convert import chunkserver_messages
from metaserver.features.chunkservers.foreign_stores import ForeignStores
from metaserver.features.members.member_list import MemberList
from metaserver.features.members.records import Member
from metaserver.features.members.rpc import standing
from metaserver.features.mirrors.convert import mirror_message
from metaserver.features.mirrors.rpc import visible_mirrors
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.policies.records import Policy
from metaserver.features.policies.troubles import all_troubles
from metaserver.features.pools.rpc import pool_message
from metaserver.features.replicas.convert import progress_message
from metaserver.features.replicas.journal import Journal
from metaserver.features.replicas.scheduler.decisions import Limits
from metaserver.features.snapshots.chain_keeper import ChainKeeper
from metaserver.features.status.activity import ActivityMeter
from metaserver.features.status.copyset_condition import CopysetCounts, count_by_pool
from metaserver.features.status.device_rpc import DeviceCalls
from metaserver.features.status.exporters import silent_exporters
from metaserver.features.status.lag_watch import LagWatch
from metaserver.features.status.loss_summary import summarize_losses
from metaserver.features.status.near_limits import near_limits
from metaserver.features.status.one_copy import one_copies
from metaserver.features.status.operator_rpc import OperatorCalls
from metaserver.features.status.pool_space import unusable_bytes
from metaserver.features.status.rebuild_space import Shortage, rebuild_shortages
from metaserver.features.status.shared_disks import shared_disks
from metaserver.features.transfers.convert import transfer_message
from metaserver.features.transfers.records import DamagedBackup, Transfer, TransferKind
from metaserver.features.transfers.workers import Workers
from metaserver.features.trash.duties import TrashKeeper
from metaserver.service.acting_key import (
    is_limited,
    is_task_visible,
    is_visible,
    narrow,
    own_project,
    provisioned_bytes,
    visible_among,
    visible_ids,
    visible_pools,
)
from metaserver.service.unreadable import unreadable_messages

_ROLES = {
    "follower": pb.NODE_ROLE_FOLLOWER,
    "candidate": pb.NODE_ROLE_CANDIDATE,
    "leader": pb.NODE_ROLE_LEADER,
    "learner": pb.NODE_ROLE_LEARNER,
    "joining": pb.NODE_ROLE_JOINING,
}
_MEMBER_STATES = {
    "leaving": pb.MEMBER_STATE_LEAVING,
    "learner": pb.MEMBER_STATE_BEING_FILLED,
    "voter": pb.MEMBER_STATE_VOTER,
    "joining": pb.MEMBER_STATE_JOINING,
}
_COPIES_MAX = 100
_WITNESSES_MAX = 3

_TROUBLES_MAX = 20  # of each kind in the status of the cluster
_Item = TypeVar("_Item")


@dataclass
class StatusCalls(Calls):
    _node: RaftNode
    _listed: MemberList
    _foreign_stores: ForeignStores
    _chains: ChainKeeper
    _journal: Journal
    _workers: Workers
    _backup_notes: BackupNotes
    _sightings: Sightings
    _activity: ActivityMeter
    _grpc_address: str
    _lags: LagWatch
    _trash: TrashKeeper
    _operator: OperatorCalls
    _devices: DeviceCalls
    _limits: Limits
    http_address: str = ""  # known once the port is bound
    crowding: Callable[[], Crowding | None] = lambda: None  # likewise
    space: Callable[[], FileSystemSpace | None] = lambda: None  # likewise
    copy_trouble: Callable[[], str] = lambda: ""
    near_quotas: Callable[[], list[pb.NearLimit]] = list

    @rpc(ALL, on_followers=True)
    async def GetNodeStatus(self, request: pb.GetNodeStatusRequest, _: Any) -> pb.NodeStatus:
        return self._node_status()

    @rpc(ALL)
    async def GetClusterInfo(self, request: pb.GetClusterInfoRequest, _: Any) -> pb.ClusterInfo:
        await self._replicator.read_barrier()
        return self._cluster_info()

    @rpc(VIEWERS)
    async def GetClusterStatus(
        self, request: pb.GetClusterStatusRequest, _: Any
    ) -> pb.ClusterStatus:
        state = await self._replicator.read_barrier()
        servers = chunkserver_messages(state, self._meta.health)
        there = [server for server in servers if server.life != pb.CHUNKSERVER_LIFE_REMOVED]
        tables, heard = Tables.of(state), self._meta.health.heard()
        by_pool, shortages, unusable, witnesses = await asyncio.to_thread(
            lambda: (
                count_by_pool(tables, heard),
                rebuild_shortages(tables, heard, self._limits.replace_percent),
                unusable_bytes(tables),
                heard.witnesses(tables.chunkservers),
            )
        )
        hosts = {each.store_id: each.server for each in servers}
        silent = {each.server for each in there if each.state != pb.CHUNKSERVER_STATE_UP}
        heard_hosts = self._meta.instances.heard_nodes(silent, ()) if silent else {}
        for server in there:
            server.is_host_heard = heard_hosts.get(server.server, False)
            hearing = {hosts[i] for i in witnesses.get(server.store_id, ()) if i in hosts}
            server.heard_on_servers.extend(sorted(hearing)[:_WITNESSES_MAX])
        usable_bytes = sum(each.capacity_bytes - unusable.get(each.store_id, 0) for each in there)
        used_bytes = sum(server.usage.used_bytes for server in there)
        losses = await summarize_losses(state, self._meta.health)
        policy_troubles = await all_troubles(state, self._workers)
        alone = await one_copies(state, {each.pool_id for each in visible_pools(state)})
        pools = {each.pool_id: each for each in visible_pools(state)}
        if is_limited():
            by_pool = {i: each for i, each in by_pool.items() if i in pools}
        counts = sum(by_pool.values(), CopysetCounts())
        stalls = (each for i, each in self._meta.health.stalls.current() if is_visible(state, i))
        troubled = (m for m in visible_mirrors(state) if self._sightings.verdict(m).state != "ok")
        answer = pb.ClusterStatus(
            cluster=self._cluster_info(),
            leader=self._node_status(),
            chunkservers=servers,
            pools=[pool_message(state, pool, heard) for pool in pools.values()],
            volume_count=len(visible_ids(state)),
            volume_bytes=sum(provisioned_bytes(state, each) for each in pools.values()),
            attachment_count=_attachment_count(state, pools),
            deletions_pending=sum(len(state.deletions_by_pool().get(i, ())) for i in pools),
            capacity_bytes=max(
                usable_bytes, used_bytes
            ),  # a majority writes on without a full store
            used_bytes=used_bytes,
            copysets_total=counts.total,
            copysets_with_leader=counts.with_leader,
            copysets_degraded=counts.degraded,
            copysets_at_risk=counts.at_risk,
            recovery=progress_message(self._journal.progress()),
            pool_conditions=[
                pool_condition_message(i, each, shortages.get(i)) for i, each in by_pool.items()
            ],
            snapshots=snapshot_summary(state),
            transfers=_transfer_summary(state, self._workers, self._backup_notes.shown()),
            near_limits=[*near_limits(state, self._chains, _TROUBLES_MAX), *self.near_quotas()],
            share_count=len(visible_among(state, state.shares)),
            gateway_count=len(state.gateways),
            export_count=len(visible_among(state, state.exports)),
            losses=losses,
            one_copies=alone,
            data_losses=_data_losses(state),
            policy_troubles=policy_troubles,
            metadata_reverted=self._replicator.is_reverted,
            metadata_copy_trouble=self.copy_trouble(),
            foreign_chunkservers=self._foreign_stores.addresses(),
            features_required=state.agreement.required,
            features_enabled=state.agreement.enabled,
            log_awaits_enable=state.log_version < NEWEST,
            copies=list(islice(self._meta.instances.copies(), _COPIES_MAX)),
            operator_report=self._operator.report(),
            device_troubles=self._devices.troubles(),
            clock_doubt=self._trash.doubt(),
            clock_skews=self._meta.clock_skews.current(),
            silent_exporters=islice(silent_exporters(self._meta), _COPIES_MAX),
            crash_loops=islice(self._crash_loops(), _COPIES_MAX),
            former_metaserver_count=len(state.roster.former_ids) if state.roster else 0,
            shared_disks=shared_disks(state, self._meta.health.found_disks()),
            unreadable=unreadable_messages(state, self._meta.health),
            store_lags=self._lags.store_lags(),
            stalls=islice(stalls, _TROUBLES_MAX),
            long_migrations=islice(_long_migrations(state), _TROUBLES_MAX),
            troubled_mirrors=[
                mirror_message(state, self._sightings, m)
                for m in _of_each_kind(troubled, lambda m: self._sightings.verdict(m).state)
            ],
        )
        _narrow_status(state, answer)
        return answer

    @rpc(VIEWERS)
    async def GetActivity(self, request: GetActivityRequest, _: Any) -> Activity:
        limit = min(request.limit or 100, ACTIVITY_VOLUMES_MAX)
        return await self._activity.get(set(request.volume_ids), limit)

    def _cluster_info(self) -> pb.ClusterInfo:
        cluster = self._state.cluster
        info = pb.ClusterInfo(
            metaservers=self._member_messages(self._node.status()), evaluates_health=True
        )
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
            node_id=self._listed.node_id,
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
            snapshot_failure=replicator.snapshot_failure,
            wal_bytes=view.wal_bytes,
            contradicted=view.contradicted,
            awaits_restore=replicator.is_to_be_restored,
            configured_cluster_id=self._meta.configured_cluster_id,
            volume_count=len(visible_ids(state)),
            pid=os.getpid(),
            hostname=socket.gethostname(),
            helm_release=own_release(),
            grpc_address=self._grpc_address,
            http_address=self.http_address,
            members=self._member_messages(view),
            log_version=log_version.LOG_VERSION,
            version=VERSION,
            disk_fault=replicator.disk_fault(),
            crowding=self.crowding(),
            space=self.space(),
        )

    def _crash_loops(self) -> Iterator[CrashLoop]:
        for each in self._meta.instances.crash_loops():
            each.on_kubernetes = each.name in self._state.nodes
            yield each

    def _member_messages(self, view: NodeView) -> list[pb.MetaserverMember]:
        """Those of the list, then members that are not in it."""
        lags = dict(view.lag_entries)
        listed = {member.node_id for member in self._listed.members}
        others = [Member(i, "", "", True) for i in view.voters + view.learners if i not in listed]
        return [
            pb.MetaserverMember(
                node_id=member.node_id,
                grpc_address=member.grpc_address,
                peer_address=member.peer_address,
                is_leader=member.node_id == self._replicator.leader_id,
                is_behind=self._lags.is_metaserver_behind(member.node_id),
                is_too_old=self._meta.instances.is_too_old(
                    uuid_text(member.node_id), self._state.log_version
                ),
                lag_entries=lags.get(member.node_id, 0),
                state=_MEMBER_STATES[standing(member, view)],
            )
            for member in [*self._listed.members, *others]
        ]


def _of_each_kind(items: Iterable[_Item], kind_of: Callable[[_Item], Hashable]) -> Iterator[_Item]:
    """Limits each kind by itself, so that many troubles of one kind cannot hide another."""
    counts: Counter[Hashable] = Counter()
    for item in items:
        kind = kind_of(item)
        counts[kind] += 1
        if counts[kind] <= _TROUBLES_MAX:
            yield item


def pool_condition_message(
    pool_id: int, counts: CopysetCounts, shortage: Shortage | None
) -> pb.PoolCondition:
    return pb.PoolCondition(
        pool_id=pool_id,
        copysets_degraded=counts.degraded,
        copysets_at_risk=counts.at_risk,
        copysets_without_leader=counts.without_leader,
        copysets_cut_off=counts.cut_off,
        rebuild_lack_bytes=shortage.lack_bytes if shortage else 0,
        rebuild_domain=shortage.domain if shortage else "",
    )


def snapshot_summary(state: MetaState) -> snapshot_pb2.SnapshotSummary:
    index, volumes = state.snapshots, state.volumes
    failed = (
        snapshot_pb2.FailedSchedule(
            volume_name=volumes[i].name, schedule=schedule_message(state, schedule)
        )
        for i in sorted(i for i in index.failing if is_visible(state, i))
        for schedule in volumes[i].schedules
        if schedule.failure and not schedule.policy
    )
    listed_ids = visible_ids(state, By.POOL_SNAPSHOT)
    damaged_ids = sorted(i for i in index.damaged if is_visible(state, i))
    return snapshot_pb2.SnapshotSummary(
        snapshot_count=len(listed_ids),
        damaged_count=len(damaged_ids),
        damaged_names=[volumes[i].name for i in damaged_ids[:_TROUBLES_MAX]],
        failed_schedules=islice(failed, _TROUBLES_MAX),
    )


def _data_losses(state: MetaState) -> pb.DataLosses:
    ids = sorted(i for i in state.snapshots.lossy if is_visible(state, i))
    losses = pb.DataLosses(count=len(ids))
    for volume in map(state.volumes.__getitem__, ids[:_TROUBLES_MAX]):
        losses.volumes.add(name=volume.name, lost_at_ms=volume.loss_mark)
    return losses


def _long_migrations(state: MetaState) -> Iterator[str]:
    for volume in map(state.volumes.__getitem__, sorted(state.migrating)):
        if volume.is_changing_nodes:
            began_at_ms = max(each.published_at_ms for each in volume.publications)
        else:
            began_at_ms = volume.exclusive_attachments[-1].attached_at_ms
        is_long = clock.now_ms() - began_at_ms > 1000 * LONG_MIGRATION_SECONDS
        if is_long and is_visible(state, volume.volume_id):
            yield volume.name


def _transfer_summary(
    state: MetaState, workers: Workers, damaged: Sequence[DamagedBackup] = ()
) -> transfer_pb2.TransferSummary:
    tasks = [t for t in state.transfers.open.values() if _stands_alone(state, t)]
    unfinished = sorted(tasks, key=lambda t: not t.base_id)  # loads first
    unpaused = (t for t in unfinished if not is_paused(state, t.remote))
    orphaned = (
        (order, key)
        for order, key in orphans(state, state.keys.values())
        if (
            _stands_alone(state, order.record)
            if isinstance(order.record, Transfer)
            else order.volume_id not in state.trash and not isinstance(order.record, Policy)
        )
    )
    troubled = (t for t in unpaused if workers.view(t)[0] in ("failed", "waiting"))
    own = (t for t in troubled if is_task_visible(state, t.transfer_id))
    shown = _of_each_kind(own, lambda t: (t.kind, workers.view(t)[0]))
    late = (e for e in overdue(state, clock.now_ms(), with_policies=False) if _is_own(state, e[0]))
    damaged = [each for each in damaged if is_visible(state, each.volume_id)]
    return transfer_pb2.TransferSummary(
        troubled=[transfer_message(state, workers, each) for each in shown],
        orphaned=orders_message(state, orphaned, _TROUBLES_MAX),
        damaged=map(damaged_message, damaged[-_TROUBLES_MAX:]),
        overdue=[
            transfer_pb2.OverdueBackup(
                volume_name=name, schedule=each.name, backed_up_at_ms=each.backed_up_at_ms
            )
            for name, each in islice(late, _TROUBLES_MAX)
        ],
    )


def _stands_alone(state: MetaState, task: Transfer) -> bool:
    """Whether neither a mirror nor a policy reports the task's trouble."""
    if task.schedule.startswith(POLICY_MARK):
        return task.volume_id not in state.snapshots.scheduled
    return task.kind is not TransferKind.MIRROR


def _is_own(state: MetaState, name: str) -> bool:
    if not is_limited():
        return True
    volume = state.find_volume(name, 0)
    return volume is not None and is_visible(state, volume.volume_id)


def _attachment_count(state: MetaState, pool_ids: Iterable[int]) -> int:
    if not own_project():
        return sum(state.attachment_counts[i] for i in pool_ids)
    attached_ids = (i for i in state.snapshots.attached if is_visible(state, i))
    return sum(len(state.volumes[i].attachments) for i in (*visible_ids(state), *attached_ids))


def _narrow_recovery(recovery: pb.RecoveryProgress, pool_names: Container[str]) -> None:
    """Each note has its need at the same position, so the two lists lose the same items."""
    needs = dict(zip(recovery.notes, recovery.needs, strict=True))
    narrow(recovery.notes, lambda note: needs[note].pool in pool_names)
    narrow(recovery.needs, lambda need: need.pool in pool_names)


def _narrow_status(state: MetaState, answer: pb.ClusterStatus) -> None:
    pool_ids = {each.id for each in answer.pools}
    narrow(answer.losses.lost, lambda each: each.pool_id in pool_ids)
    narrow(answer.losses.blocked, lambda each: each.pool_id in pool_ids)
    _narrow_recovery(answer.recovery, {"", *(each.name for each in answer.pools)})
    narrow(answer.transfers.orphaned.orders, lambda each: _is_own(state, each.volume))
    if is_limited():
        answer.transfers.orphaned.omitted_count = 0
    if own_project():  # the operator's findings can name any team's policies and claims
        answer.operator_report.ClearField("findings")
