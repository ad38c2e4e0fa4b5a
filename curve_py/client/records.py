"""What the cluster says about itself, as plain values. Sizes in bytes, times in milliseconds.

Owns: the translation from protocol messages. Pure functions, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from curve_py.client.snapshot_records import ScheduleInfo, is_snapshot_name, schedule_info
from curve_py.client.transfer_records import TransferInfo, transfer_info
from curve_py.errors import InvalidError
from curve_py.features import feature_names
from curve_py.proto import common_pb2 as common
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import qos_pb2
from curve_py.qos import NO_LIMITS, QosLimits
from curve_py.rules.health.placement import placement_warning
from curve_py.types import SECTOR_BYTES, copyset_text, uuid_bytes, uuid_text
from curve_py.version import UNREPORTED_VERSION


class AttachMode(StrEnum):
    """What an attachment allows beside itself (R12)."""

    EXCLUSIVE = "exclusive"
    SHARED = "shared"
    READ_ONLY = "read_only"


MODE_TO_PROTO = {
    AttachMode.EXCLUSIVE: pb.ATTACH_MODE_EXCLUSIVE,
    AttachMode.SHARED: pb.ATTACH_MODE_SHARED,
    AttachMode.READ_ONLY: pb.ATTACH_MODE_READ_ONLY,
}


def attach_mode(given: AttachMode | str, name: str = "") -> AttachMode:
    """The mode in which `name` is attached; a snapshot is always read-only. Raises InvalidError."""
    try:
        mode = AttachMode(given)
    except ValueError:
        raise InvalidError(
            f"'{given}' is no way to open a volume.", f"There are: {', '.join(AttachMode)}."
        ) from None
    return AttachMode.READ_ONLY if is_snapshot_name(name) else mode


def store_id_bytes(text: str) -> bytes:
    """Raises InvalidError."""
    try:
        return uuid_bytes(text)
    except (ValueError, AttributeError, TypeError):
        raise InvalidError(
            f"'{text}' is no store id.", "`chunkservers()` and `curve chunkserver list` have them."
        ) from None


_MODE_FROM_PROTO = {number: mode for mode, number in MODE_TO_PROTO.items()}
_CONTENTS = {
    pb.VOLUME_CONTENT_NEW: "new",
    pb.VOLUME_CONTENT_RAW: "raw",
    pb.VOLUME_CONTENT_EXT4: "ext4",
    pb.VOLUME_CONTENT_XFS: "xfs",
}
_CHUNKSERVER_STATES = {
    pb.CHUNKSERVER_STATE_UP: "up",
    pb.CHUNKSERVER_STATE_DOWN: "down",
    pb.CHUNKSERVER_STATE_GONE: "gone",
    pb.CHUNKSERVER_STATE_FAILED: "failed",
}
_CHUNKSERVER_LIVES = {
    pb.CHUNKSERVER_LIFE_DRAINING: "draining",
    pb.CHUNKSERVER_LIFE_REMOVED: "removed",
}


@dataclass(frozen=True, slots=True)
class AttachmentInfo:
    attachment_id: int
    epoch: int
    mode: AttachMode
    active: bool  # False while its fence is not applied everywhere
    holder: str
    attached_at_ms: int
    node_id: str = ""  # of the node whose agent it is


@dataclass(frozen=True, slots=True)
class PublicationInfo:
    """The permission of a node to attach."""

    node_id: str
    mode: AttachMode
    single_node: bool
    published_at_ms: int


@dataclass(frozen=True, slots=True)
class VolumeInfo:
    volume_id: int
    name: str
    pool: str
    size_bytes: int
    stripe_unit_bytes: int
    stripe_count: int
    region_chunks: int
    created_at_ms: int
    attachments: tuple[AttachmentInfo, ...]
    uuid: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    content: str = "unknown"  # new, raw, ext4, xfs; unknown: somebody may have written to it
    publications: tuple[PublicationInfo, ...] = ()
    is_share: bool = False
    is_exported: bool = False  # on NVMe/TCP gateways
    is_snapshot: bool = False
    source: str = ""  # what it was cloned from, which may be deleted; "": no clone, or flattened
    flattening: bool = False
    snapshot_count: int = 0
    schedules: tuple[ScheduleInfo, ...] = ()
    load_id: int = 0  # not 0: this task has yet to load a part of its content
    qos: QosLimits = NO_LIMITS
    sector_bytes: int = SECTOR_BYTES  # of its devices
    mirror: str = ""  # that it is in
    is_standby: bool = False  # only that mirror may use it


@dataclass(frozen=True, slots=True)
class StoreSpace:
    store_id: str
    allocated_bytes: int | None  # None: the chunkserver did not answer


@dataclass(frozen=True, slots=True)
class VolumeUsage:
    size_bytes: int
    allocated_bytes: int  # on all stores that answered, replicas counted
    stores: tuple[StoreSpace, ...]


@dataclass(frozen=True, slots=True)
class ChunkserverInfo:
    store_id: str
    state: str  # up, down, gone, failed, unknown
    data_address: str
    admin_address: str
    http_address: str
    zone: str
    server: str
    hostname: str
    pid: int
    capacity_bytes: int
    used_bytes: int
    reserved_bytes: int  # set aside for writes that are acknowledged and not yet in their place
    wal_capacity_bytes: int
    wal_used_bytes: int
    replica_count: int
    leader_count: int
    heartbeat_age_ms: int
    life: str  # in_service, draining, removed
    assigned_count: int  # replicas that are to be there, those on their way included
    failure: str  # why its store has failed, or ""
    version: str = ""  # "": it was not heard, or the metaservers' leader is version 0.1.0
    io_path: str = ""  # file, block or nvme-passthrough; "": unknown
    features_supported: tuple[str, ...] = ()  # by its program; empty also if `version` is unknown
    features_enabled: tuple[str, ...] = ()  # in its store
    disk_class: str = ""  # nvme, ssd, hdd or a name that the operator chose; "": unknown
    maintenance_until_ms: int = 0  # 0: it is not in maintenance
    unfit: str = ""  # why it avoids leading: link, disk or deposed; "": it is fit
    growth_obstacle: str = ""  # why its store is smaller than its device or its settings allow
    shared_disk: str = ""  # the stores of a server that have the same name here are on one disk

    @property
    def name(self) -> str:
        """Its server and the start of its store id. Both are replicated, so a chunkserver keeps
        its name while it is down, and several on one server differ.
        """
        return f"{self.server}-{self.store_id[:8]}"

    @property
    def condition(self) -> str:
        """State, life and maintenance in a few words, for people."""
        if self.life == "removed":
            return "removed"
        words = [] if self.state == "up" else [self.state]
        if self.life == "draining":
            words.append("draining" if self.assigned_count else "drained")
        if self.maintenance_until_ms:
            words.append("maintenance")
        return ", ".join(words) or "up"


@dataclass(frozen=True, slots=True)
class ReplicaInfo:
    store_id: str
    data_address: str
    state: str  # of its chunkserver
    role: str  # leader, follower, candidate, learner, syncing; unknown when not reported
    term: int
    commit_index: int
    applied_index: int
    last_index: int
    lag_entries: int  # as the leader sees it


@dataclass(frozen=True, slots=True)
class CopysetInfo:
    copyset_id: int
    name: str  # pool.index
    leader_store_id: str  # "" when unknown
    leader_address: str
    preferred_store_id: str
    term: int
    replicas: tuple[ReplicaInfo, ...]

    @property
    def lag_entries(self) -> int:
        """The largest lag of a replica."""
        return max((replica.lag_entries for replica in self.replicas), default=0)


@dataclass(frozen=True, slots=True)
class LostMajority:
    """A copyset whose majority was on chunkservers that were removed, and that nobody leads yet."""

    copyset_id: int
    name: str  # pool.index
    lost_store_ids: tuple[str, ...]
    left_store_ids: tuple[str, ...]
    under_way: bool  # it is to go on with what is left
    waits_for: str  # what that is held up by


@dataclass(frozen=True, slots=True)
class RecoveryInfo:
    """Of all replicas that move."""

    running: int
    queued: int  # kept waiting by the limits
    left_bytes: int
    bytes_per_second: int  # measured over the last half minute
    seconds_left: int | None  # None: not known
    notes: tuple[str, ...]  # what should be done and cannot be


@dataclass(frozen=True, slots=True)
class TaskInfo:
    """A replica that goes, or has gone, from one chunkserver to another. The source is empty if
    a replica is added, and the target if one is dropped.
    """

    task_id: int
    copyset: str  # pool.index
    source_store_id: str
    source_address: str
    target_store_id: str
    target_address: str
    reason: str  # replace, drain, count, space, domain, class, balance
    why: str
    step: str  # join, fill, remove, cancel; of an ended one: done, cancelled
    size_bytes: int
    done_bytes: int
    started_at_ms: int
    ended_at_ms: int  # 0: it runs
    cancelled: str  # why it was given up
    seconds_left: int | None
    waits_for: str  # what its step is held up by, or ""


@dataclass(frozen=True, slots=True)
class PassInfo:
    """What a pass of the scheduler decided."""

    at_ms: int
    decisions: tuple[str, ...]
    notes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class TaskList:
    running: tuple[TaskInfo, ...]
    ended: tuple[TaskInfo, ...]  # the last ones, oldest first
    passes: tuple[PassInfo, ...]  # oldest first
    progress: RecoveryInfo
    transfers: tuple[TransferInfo, ...] = ()  # backups and loads, unfinished or recent


@dataclass(frozen=True, slots=True)
class MetaserverInfo:
    node_id: str
    grpc_address: str  # "": a member that is not in the leader's list
    state: str  # leader, follower, being filled, joining, leaving
    lag_entries: int


@dataclass(frozen=True, slots=True)
class PoolInfo:
    pool_id: int
    name: str
    state: str  # forming, ready
    copyset_count: int
    replica_count: int
    volume_count: int
    store_ids: tuple[str, ...]
    created_at_ms: int
    failure_domain: str = ""  # zone, server, chunkserver; "": the metaserver is too old to tell
    copysets_sharing_server: int = 0  # copysets with two replicas on one server
    copysets_sharing_zone: int = 0  # with two in one zone, in a pool that was promised zones
    shared_servers: tuple[str, ...] = ()
    shared_zones: tuple[str, ...] = ()
    placement_warning: str = ""  # what is shared, and the remedy; "": nothing is
    auto_grow: bool = False  # it gains copysets by itself when disks are added
    copysets_forming: int = 0  # of `copyset_count`: added by growth, and not usable yet
    advised_copyset_count: int = 0  # for the disks in service; 0: the metaserver is too old to tell
    disk_class: str = ""  # "": it uses all disks
    quota_bytes: int = 0  # the limit of `provisioned_bytes`; 0: none
    overcommit_percent: int = 0  # likewise, as a share of `capacity_bytes`
    trash_seconds: int = 0  # how long a deleted volume is kept
    provisioned_bytes: int = 0  # the sizes of its volumes and shares
    capacity_bytes: int = 0  # of the disks that it may use, divided by `replica_count`
    provisionable_bytes: int | None = None  # how much more its limits admit; None: it has none
    trash_count: int = 0
    trash_bytes: int = 0  # the sizes of the volumes in its trash
    replicas_misplaced: int = 0  # on disks of another class
    replicas_fewest: int = 0  # that one of its copysets has; `replica_count` unless that changes
    replicas_most: int = 0


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    cluster_id: str
    name: str
    leader_address: str
    metaservers: tuple[MetaserverInfo, ...]
    chunkservers: tuple[ChunkserverInfo, ...]
    pools: tuple[str, ...]
    volume_count: int
    volume_bytes: int
    attachment_count: int
    deletions_pending: int
    capacity_bytes: int
    used_bytes: int
    copysets_total: int
    copysets_with_leader: int
    copysets_degraded: int
    copysets_at_risk: int
    recovery: RecoveryInfo
    share_count: int = 0
    gateway_count: int = 0
    export_count: int = 0
    features_enabled: tuple[str, ...] = ()  # such as "layers", which snapshots need


def qos_limits(message: qos_pb2.QosLimits) -> QosLimits:
    return QosLimits(**{limit.name: value for limit, value in message.ListFields()})


def volume_info(message: pb.Volume) -> VolumeInfo:
    return VolumeInfo(
        message.id,
        message.name,
        message.pool_name,
        message.size_bytes,
        message.stripe_unit_bytes,
        message.stripe_count,
        message.region_chunks,
        message.created_at_ms,
        tuple(
            AttachmentInfo(
                attachment.id,
                attachment.epoch,
                _MODE_FROM_PROTO[attachment.mode],
                attachment.state == pb.ATTACH_STATE_ACTIVE,
                attachment.holder,
                attachment.attached_at_ms,
                attachment.node_id,
            )
            for attachment in message.attachments
        ),
        message.uuid,
        dict(message.labels),
        _CONTENTS.get(message.content, "unknown"),
        tuple(
            PublicationInfo(
                publication.node_id,
                _MODE_FROM_PROTO[publication.mode],
                publication.single_node,
                publication.published_at_ms,
            )
            for publication in message.publications
        ),
        message.is_share,
        message.is_exported,
        message.is_snapshot,
        message.source_name,
        message.flattening,
        message.snapshot_count,
        tuple(map(schedule_info, message.schedules)),
        message.load_id,
        qos=qos_limits(message.qos),
        sector_bytes=message.sector_bytes or SECTOR_BYTES,
        mirror=message.mirror,
        is_standby=message.is_standby,
    )


def volume_usage(message: pb.VolumeUsage) -> VolumeUsage:
    stores = tuple(
        StoreSpace(uuid_text(store.store_id), None if store.unreachable else store.allocated_bytes)
        for store in message.stores
    )
    return VolumeUsage(message.size_bytes, message.allocated_bytes, stores)


def chunkserver_info(message: pb.Chunkserver) -> ChunkserverInfo:
    usage = message.usage
    is_up = message.state == pb.CHUNKSERVER_STATE_UP
    # A leader of version 0.1.0 passes on neither versions nor features.
    is_heard = message.HasField("features") and message.incarnation
    return ChunkserverInfo(
        store_id=uuid_text(message.store_id),
        state=_CHUNKSERVER_STATES.get(message.state, "unknown"),
        data_address=message.data_address,
        admin_address=message.admin_address,
        http_address=message.http_address,
        zone=message.zone,
        server=message.server,
        hostname=message.hostname,
        pid=message.pid,
        capacity_bytes=usage.capacity_bytes or message.capacity_bytes,
        used_bytes=usage.used_bytes,
        reserved_bytes=usage.reserved_bytes,
        wal_capacity_bytes=usage.wal_capacity_bytes,
        wal_used_bytes=usage.wal_used_bytes,
        replica_count=message.replica_count,
        leader_count=message.leader_count if is_up else 0,  # its last report is out of date
        heartbeat_age_ms=message.heartbeat_age_ms,
        life=_CHUNKSERVER_LIVES.get(message.life, "in_service"),
        assigned_count=message.assigned_count,
        failure=message.failure,
        version=message.version or (UNREPORTED_VERSION if is_heard else ""),
        io_path=message.io_path,
        features_supported=feature_names(message.features.supported),
        features_enabled=feature_names(message.features.enabled),
        disk_class=message.disk_class,
        shared_disk=message.shared_disk,
        maintenance_until_ms=message.maintenance_until_ms,
        unfit=message.unfitness.cause if is_up else "",
        growth_obstacle=message.growth_obstacle,
    )


def copyset_info(message: pb.Copyset) -> CopysetInfo:
    replicas = tuple(_replica_info(replica) for replica in message.replicas)
    leader = uuid_text(message.leader_store_id)
    address = next((r.data_address for r in replicas if r.store_id == leader), "")
    return CopysetInfo(
        message.id,
        copyset_text(message.id),
        leader,
        address,
        uuid_text(message.preferred_leader),
        message.term,
        replicas,
    )


def lost_majority(message: pb.LostMajority) -> LostMajority:
    return LostMajority(
        message.copyset_id,
        copyset_text(message.copyset_id),
        tuple(uuid_text(store) for store in message.lost_store_ids),
        tuple(uuid_text(store) for store in message.left_store_ids),
        message.under_way,
        message.waits_for,
    )


def _replica_info(message: pb.CopysetReplica) -> ReplicaInfo:
    report = message.report
    role = "unknown"
    if message.HasField("report"):
        role = common.ReplicaRole.Name(report.role).removeprefix("REPLICA_ROLE_").lower()
    if role == "leader" and message.state != pb.CHUNKSERVER_STATE_UP:
        role = "unknown"  # its last report is out of date
    return ReplicaInfo(
        uuid_text(message.store_id),
        message.data_address,
        _CHUNKSERVER_STATES.get(message.state, "unknown"),
        role,
        report.term,
        report.commit_index,
        report.applied_index,
        report.last_index,
        message.lag_entries,
    )


_MEMBER_STATES = {
    pb.MEMBER_STATE_BEING_FILLED: "being filled",
    pb.MEMBER_STATE_JOINING: "joining",
    pb.MEMBER_STATE_LEAVING: "leaving",
}


def metaserver_info(message: pb.MetaserverMember) -> MetaserverInfo:
    voter = "leader" if message.is_leader else "follower"
    return MetaserverInfo(
        node_id=uuid_text(message.node_id),
        grpc_address=message.grpc_address,
        state=_MEMBER_STATES.get(message.state, voter),
        lag_entries=message.lag_entries,
    )


def pool_info(message: pb.Pool) -> PoolInfo:
    return PoolInfo(
        pool_id=message.id,
        name=message.name,
        state=pb.PoolState.Name(message.state).removeprefix("POOL_STATE_").lower(),
        copyset_count=message.copyset_count,
        replica_count=message.replica_count,
        volume_count=message.volume_count,
        store_ids=tuple(uuid_text(store) for store in message.store_ids),
        created_at_ms=message.created_at_ms,
        failure_domain=message.failure_domain,
        copysets_sharing_server=message.copysets_sharing_server,
        copysets_sharing_zone=message.copysets_sharing_zone,
        shared_servers=tuple(message.shared_servers),
        shared_zones=tuple(message.shared_zones),
        placement_warning=placement_warning(message),
        auto_grow=message.auto_grow,
        copysets_forming=message.copysets_forming,
        advised_copyset_count=message.advised_copyset_count,
        disk_class=message.settings.disk_class,
        quota_bytes=message.settings.quota_bytes,
        overcommit_percent=message.settings.overcommit_percent,
        trash_seconds=message.settings.trash_seconds,
        provisioned_bytes=message.provisioned_bytes,
        capacity_bytes=message.capacity_bytes,
        trash_count=message.trash_count,
        trash_bytes=message.trash_bytes,
        replicas_misplaced=message.replicas_misplaced,
        replicas_fewest=message.replicas_fewest or message.replica_count,
        replicas_most=message.replicas_most or message.replica_count,
        provisionable_bytes=(
            message.provisionable_bytes if message.HasField("provisionable_bytes") else None
        ),
    )


def cluster_status(message: pb.ClusterStatus) -> ClusterStatus:
    leader = message.leader.leader_address or message.leader.grpc_address
    return ClusterStatus(
        cluster_id=uuid_text(message.cluster.cluster_id),
        name=message.cluster.name,
        leader_address=leader,
        metaservers=tuple(metaserver_info(member) for member in message.leader.members),
        chunkservers=tuple(chunkserver_info(c) for c in message.chunkservers),
        pools=tuple(pool.name for pool in message.pools),
        volume_count=message.volume_count,
        volume_bytes=message.volume_bytes,
        attachment_count=message.attachment_count,
        deletions_pending=message.deletions_pending,
        capacity_bytes=message.capacity_bytes,
        used_bytes=message.used_bytes,
        copysets_total=message.copysets_total,
        copysets_with_leader=message.copysets_with_leader,
        copysets_degraded=message.copysets_degraded,
        copysets_at_risk=message.copysets_at_risk,
        recovery=recovery_info(message.recovery),
        share_count=message.share_count,
        gateway_count=message.gateway_count,
        export_count=message.export_count,
        features_enabled=feature_names(message.features_enabled),
    )


def recovery_info(message: pb.RecoveryProgress) -> RecoveryInfo:
    return RecoveryInfo(
        running=message.running,
        queued=message.queued,
        left_bytes=message.left_bytes,
        bytes_per_second=message.bytes_per_second,
        seconds_left=message.seconds_left if message.HasField("seconds_left") else None,
        notes=tuple(message.notes),
    )


def task_list(message: pb.ListTasksResponse) -> TaskList:
    return TaskList(
        running=tuple(_task_info(task) for task in message.running),
        ended=tuple(_task_info(task) for task in message.ended),
        passes=tuple(
            PassInfo(each.at_ms, tuple(each.decisions), tuple(each.notes))
            for each in message.passes
        ),
        progress=recovery_info(message.progress),
        transfers=tuple(map(transfer_info, message.transfers)),
    )


def _task_info(message: pb.Task) -> TaskInfo:
    if message.ended_at_ms:
        step = "cancelled" if message.cancelled else "done"
    else:
        step = pb.MoveStep.Name(message.step).removeprefix("MOVE_STEP_").lower()
    return TaskInfo(
        task_id=message.id,
        copyset=copyset_text(message.copyset_id),
        source_store_id=uuid_text(message.source),
        source_address=message.source_address,
        target_store_id=uuid_text(message.target),
        target_address=message.target_address,
        reason=pb.MoveReason.Name(message.reason).removeprefix("MOVE_REASON_").lower(),
        why=message.why,
        step=step,
        size_bytes=message.size_bytes,
        done_bytes=message.done_bytes,
        started_at_ms=message.started_at_ms,
        ended_at_ms=message.ended_at_ms,
        cancelled=message.cancelled,
        seconds_left=message.seconds_left if message.HasField("seconds_left") else None,
        waits_for=message.waits_for,
    )
