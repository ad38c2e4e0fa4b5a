"""What the metaserver remembers: frozen records.

Must not know: protobuf, gRPC, time. Invariant: records are never changed, only replaced, so that a
shallow copy of a table is a consistent view (snapshots). Their encoding is
docs/formats/metaserver-log.md. Any thread.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import StrEnum

from curve_py.features import stated_log_version
from curve_py.qos import NO_LIMITS, QosLimits
from curve_py.types import EXPORT_HOLDER, NVME_EXPORT_HOLDER
from metaserver.domain.key_records import KeyRevoked
from metaserver.domain.transfer_records import Remote, TransferChanged


class AttachMode(StrEnum):
    EXCLUSIVE = "exclusive"
    SHARED = "shared"
    READ_ONLY = "read_only"


class FailureDomain(StrEnum):
    ZONE = "zone"
    SERVER = "server"
    CHUNKSERVER = "chunkserver"


class Growth(StrEnum):
    """Whether a pool gains copysets by itself when disks are added."""

    UNSTATED = "unstated"  # its original count decides (growth.py)
    AUTOMATIC = "automatic"
    MANUAL = "manual"


class ChunkserverLife(StrEnum):
    """What the operator wants of it; whether it answers is soft and not in the state."""

    IN_SERVICE = "in_service"
    DRAINING = "draining"  # to be emptied; nothing new goes there
    REMOVED = "removed"  # for good: its store id is never let in again (R1)


@dataclass(frozen=True, slots=True)
class Cluster:
    cluster_id: bytes
    name: str
    created_at_ms: int


@dataclass(frozen=True, slots=True)
class Agreement:
    """The features of the cluster, as masks (curve_py/features.py)."""

    required: int = 0  # of every server; the stores are enabling them, or have done so
    enabled: int = 0  # by every store that has replicas, so they may be used
    log_version: int = 0  # of the log, if above that of release 0.2.0, which stops at this field

    def __post_init__(self) -> None:
        version = max(self.log_version, stated_log_version(self.required))
        object.__setattr__(self, "log_version", version)


@dataclass(frozen=True, slots=True)
class Chunkserver:
    store_id: bytes
    data_address: str  # IP:PORT
    admin_address: str
    http_address: str
    zone: str
    server: str
    capacity_bytes: int
    registered_at_ms: int
    life: ChunkserverLife = ChunkserverLife.IN_SERVICE
    disk_class: str = ""  # empty: unknown
    maintenance_until_ms: int = 0  # not 0: it is in maintenance

    @property
    def is_removed(self) -> bool:
        return self.life is ChunkserverLife.REMOVED


@dataclass(frozen=True, slots=True)
class Silence:
    """For how long metaservers have heard nothing of a chunkserver, as leaders have counted it one
    after the other. A duration: their clocks may differ.
    """

    store_id: bytes
    silent_ms: int


@dataclass(frozen=True, slots=True)
class StoreMark:
    """How far a store has come (R19). Only the store itself interprets the mark."""

    store_id: bytes
    mark: bytes


@dataclass(frozen=True, slots=True)
class PoolSettings:
    """What an operator can change about a pool. Zero or empty means none."""

    disk_class: str = ""
    quota_bytes: int = 0
    overcommit_percent: int = 0
    trash_seconds: int = 0

    def accepts(self, chunkserver: Chunkserver) -> bool:
        return self.disk_class in ("", chunkserver.disk_class)


NO_SETTINGS = PoolSettings()


@dataclass(frozen=True, slots=True)
class DeletedPool:
    """Kept for ever, because a store with replicas of the pool may return at any time."""

    pool_id: int
    name: str


@dataclass(frozen=True, slots=True)
class Pool:
    pool_id: int
    name: str
    copyset_count: int  # power of two
    replica_count: int
    failure_domain: FailureDomain
    created_at_ms: int
    version: int
    # Stores that have not confirmed the genesis of their copysets from `previous_count` on (R1).
    unformed: tuple[bytes, ...]
    original_count: int = 0  # of copysets, before it first grew; 0: it never grew
    previous_count: int = 0  # before it last grew; these copysets are formed
    growth: Growth = Growth.UNSTATED
    settings: PoolSettings = NO_SETTINGS

    @property
    def is_ready(self) -> bool:
        """The copysets that it was created with are formed."""
        return not self.unformed or self.previous_count > 0

    @property
    def usable_count(self) -> int:
        """The copysets that volumes may use: all but those that growth is still forming."""
        return self.previous_count if self.unformed and self.previous_count else self.copyset_count

    def unformed_for(self, copyset_id: int) -> tuple[bytes, ...]:
        """The stores that may still get a genesis that includes this copyset."""
        return self.unformed if copyset_id & 0xFFFFFFFF >= self.previous_count else ()


@dataclass(frozen=True, slots=True)
class VolumeIds:
    """Kept for the next volumes of a pool: ids of its deleted ones are neighbours, and copysets
    remember such as one range.
    """

    pool_id: int
    at_once: int  # so many are taken when there are none left
    next_id: int = 0
    left: int = 0


@dataclass(frozen=True, slots=True)
class Copyset:
    copyset_id: int  # pool id << 32 | index
    replicas: tuple[bytes, ...]  # store ids: full members, as many as the pool has replicas
    preferred_leader: bytes
    version: int
    preference_told: bool = True  # its configuration has `preferred_leader`


class MoveReason(StrEnum):
    """Why a replica goes elsewhere; the most urgent first."""

    REPLACE = "replace"  # its chunkserver is gone or has failed
    DRAIN = "drain"
    SPACE = "space"  # its store gets full
    CLASS = "class"  # its store lacks the disk class of its pool
    DOMAIN = "domain"  # two replicas are in one failure domain, and need not be
    BALANCE = "balance"


class MoveStep(StrEnum):
    """How far a move is. Each step is done by idempotent orders, and ended by a command."""

    JOIN = "join"  # the target gets a replica without a vote, and is added as a learner
    FILL = "fill"  # a learner that is being filled, until it votes; in the table of clients
    REMOVE = "remove"  # the target votes; the source is taken out
    CANCEL = "cancel"  # the target is taken out again


@dataclass(frozen=True, slots=True)
class Move:
    """A replica on its way from one chunkserver to another; one at a time per copyset.

    Invariant: the source counts as a replica until the target votes and the source is out of the
    committed configuration, so that there are never fewer voters than the pool has replicas.
    """

    move_id: int  # never used twice
    copyset_id: int
    source: bytes
    target: bytes
    reason: MoveReason
    why: str  # one sentence, for people
    size_bytes: int  # expected
    started_at_ms: int
    step: MoveStep = MoveStep.JOIN
    listed: bool = False  # the target is in the table of clients
    cancelled: str = ""  # why it is given up
    stalled: bool = False  # because the target, though alive, was not filled

    @property
    def leaving(self) -> bytes:
        """Who is to be out of the configuration when it ends."""
        return self.target if self.step is MoveStep.CANCEL else self.source


@dataclass(frozen=True, slots=True)
class WriteOff:
    """A copyset whose majority is gone for good, and that is to go on with what is left."""

    copyset_id: int


@dataclass(frozen=True, slots=True)
class FinishedMove:
    """A move that has ended, for `curve task list`."""

    move_id: int
    copyset_id: int
    source: bytes
    target: bytes
    reason: MoveReason
    why: str
    size_bytes: int
    started_at_ms: int
    ended_at_ms: int
    cancelled: str  # why it was given up; empty: it was done
    stalled: bool = False  # because the target, though alive, was not filled


@dataclass(frozen=True, slots=True)
class Fence:
    """Epochs in [floor, ceiling] that are not revoked are valid.

    Only rises (R12): what was invalid stays so.
    """

    floor: int
    ceiling: int
    revoked: tuple[int, ...]  # sorted, within [floor, ceiling]

    def admits(self, epoch: int) -> bool:
        return self.floor <= epoch <= self.ceiling and epoch not in self.revoked


NO_EPOCHS = Fence(floor=1, ceiling=0, revoked=())


@dataclass(frozen=True, slots=True)
class Attachment:
    attachment_id: int
    volume_id: int
    epoch: int
    mode: AttachMode
    holder: str
    attached_at_ms: int
    fence_seq: int  # active once the volume's fenced_seq has reached it
    node_id: str = ""  # whose agent it is; a node has one attachment of a volume at most
    key: str = ""  # that has attached it; empty for the cluster's secret


@dataclass(frozen=True, slots=True)
class Node:
    """A machine that volumes can be published to."""

    node_id: str
    zone: str
    registered_at_ms: int
    volumes_max: int = 0  # published to it at once; 0: no limit


@dataclass(frozen=True, slots=True)
class Publication:
    """The permission of a node to attach the volume."""

    node_id: str
    mode: AttachMode  # the most that it may attach
    single_node: bool  # no other node may have one beside it
    published_at_ms: int


class VolumeContent(StrEnum):
    """What is known of what was written: decides whether a file system may be made on it."""

    UNKNOWN = "unknown"  # somebody may have written to it
    NEW = "new"  # nobody has, but perhaps a mkfs that was cut off
    RAW = "raw"  # used as a raw block device
    EXT4 = "ext4"
    XFS = "xfs"


@dataclass(frozen=True, slots=True)
class Snapshot:
    """What makes a volume record a snapshot. The record has the name VOLUME@NAME."""

    volume_id: int  # the volume that it was taken of, which may be deleted by now
    serial: int  # of its cut
    attempt: int = 0  # not 0: it is pending, and only the leader that takes it sees it
    group: str = ""
    schedule: str = ""
    damaged: bool = False  # a forced reconfiguration lost a part of it
    share: Share | None = None  # the directories, if the volume is a share
    idle_epoch: int = 0  # of a hidden one: the volume's next epoch, if no client could write then
    nonce: int = 0  # random if a schedule backs it up; it differs in a clone of the cluster


@dataclass(frozen=True, slots=True)
class Branch:
    """A volume's last clone, rollback or load. It is kept, so that a lost one can be repeated."""

    serial: int
    snapshot_id: int
    snapshot_bytes: int  # the copysets that this size reaches have the snapshot
    size_bytes: int  # the copysets that this size reaches get the branch
    confirmed: bool = False
    lost: bool = False  # some copyset did not have the snapshot
    loads: bool = False  # `snapshot_id` is the base of a load (loads.py)


@dataclass(frozen=True, slots=True)
class Schedule:
    name: str
    every_seconds: int
    keep: int
    next_at_ms: int = 0
    failure: str = ""  # why the last run failed
    backup: Remote | None = None  # where its snapshots are backed up
    backups_since_ms: int = 0
    backed_up_at_ms: int = 0
    backed_up_id: int = 0  # this snapshot stays, so that the next backup is incremental


@dataclass(frozen=True, slots=True)
class Layer:
    """A volume or a snapshot in the tree of lineage.py."""

    layer_id: int  # the id of that volume or snapshot
    volume_id: int  # the volume that wrote the layer
    parent_id: int
    deleted: bool = False  # a deleted snapshot that several children still read from


@dataclass(frozen=True, slots=True)
class Trashed:
    """What marks a volume record as being in the trash. The record keeps its last name."""

    deleted_at_ms: int
    expires_at_ms: int
    share: Share | None = None  # without its server and clients


COPY_HOLDER = "the metaserver, which copies an image"


@dataclass(frozen=True, slots=True)
class Volume:
    volume_id: int  # never used twice
    name: str
    pool_id: int
    size_bytes: int
    stripe_unit_bytes: int
    stripe_count: int
    placement_id: int
    created_at_ms: int
    version: int
    next_epoch: int
    fence: Fence
    fence_seq: int  # of `fence`: raised with each change of it
    fenced_seq: int  # every copyset that it reaches has applied the fence of this number
    attachments: tuple[Attachment, ...]  # by epoch
    labels: tuple[tuple[str, str], ...] = ()  # sorted; what its maker wants remembered with it
    content: VolumeContent = VolumeContent.UNKNOWN
    publications: tuple[Publication, ...] = ()  # sorted by node
    region_chunks: int = 1  # neighbours that share a copyset (curve_py/placement.py)
    copyset_count: int = 0  # it uses the first so many of its pool; 0: the pool's original count
    snapshot: Snapshot | None = None
    hidden: bool = False  # the metaserver created it for itself
    copy_of: int = 0  # of a hidden one: the snapshot that it is a copy of (image_copies.py)
    branch: Branch | None = None
    source_id: int = 0  # the snapshot or volume that it was cloned from, until it is flattened
    source_name: str = ""
    flattening: bool = False
    schedules: tuple[Schedule, ...] = ()  # by name
    qos: QosLimits = NO_LIMITS
    trashed: Trashed | None = None

    @property
    def is_plain(self) -> bool:
        """Whether it is listed and counted as a volume."""
        return self.snapshot is None and not self.hidden and self.trashed is None

    @property
    def owns_name(self) -> bool:
        """Several pending snapshots may want one name, and the trash frees a volume's name."""
        return not self.is_pending and self.trashed is None

    @property
    def is_pending(self) -> bool:
        return self.snapshot is not None and self.snapshot.attempt != 0

    @property
    def is_listed_snapshot(self) -> bool:
        return self.snapshot is not None and not (self.hidden or self.is_pending)

    @property
    def is_branching(self) -> bool:
        return self.branch is not None and not self.branch.confirmed

    @property
    def is_fenced(self) -> bool:
        """Whether every attachment that has ended is shut out (R12)."""
        return self.fenced_seq >= self.fence_seq or not self.was_active

    def schedule(self, name: str) -> Schedule | None:
        return next((each for each in self.schedules if each.name == name), None)

    def publication(self, node_id: str) -> Publication | None:
        return next((p for p in self.publications if p.node_id == node_id), None)

    def attachment(self, attachment_id: int) -> Attachment | None:
        return next((a for a in self.attachments if a.attachment_id == attachment_id), None)

    def stray_attachment(self) -> Attachment | None:
        """An attachment that was made by hand, and not under a publication."""
        return next((a for a in self.attachments if self.publication(a.node_id) is None), None)

    def is_active(self, attachment: Attachment) -> bool:
        return attachment.fence_seq <= self.fenced_seq

    @property
    def was_active(self) -> bool:
        """Some attachment was. Else no client has ever got an epoch, and none is to be shut out."""
        return self.fenced_seq > 0


@dataclass(frozen=True, slots=True)
class Deletion:
    """A deleted volume of which some copyset has not yet confirmed the fence at infinity."""

    volume_id: int
    pool_id: int
    name: str
    reached: tuple[int, ...] = ()  # indexes of the copysets that it reached; empty: perhaps all


class ShareStep(StrEnum):
    """How far a share is on its way to a server (docs/decisions/0021-shares.md)."""

    UNASSIGNED = "unassigned"
    ASSIGNED = "assigned"  # the previous server is not fenced yet
    STARTING = "starting"  # the volume is published to the server
    SERVING = "serving"


@dataclass(frozen=True, slots=True)
class ShareClient:
    """The permission of a node to mount a share, or one directory of it."""

    node_id: str
    directory_id: int  # 0: the whole share
    read_only: bool
    single_node: bool
    version: int  # of the share, when this record last changed
    address: str = ""  # empty until the node's agent has reported it


@dataclass(frozen=True, slots=True)
class ShareDirectory:
    directory_id: int
    name: str
    size_bytes: int
    enforce_size: bool
    keep: bool  # its files stay when it is deleted
    version: int  # of the share, when this record last changed
    labels: tuple[tuple[str, str], ...] = ()  # sorted
    deleting: bool = False  # the server has yet to remove its files


@dataclass(frozen=True, slots=True)
class Share:
    """What makes a volume a share. It exists exactly as long as the volume."""

    volume_id: int
    port: int
    floating_address: str = ""
    allowed_networks: tuple[str, ...] = ()  # sorted
    for_directories: bool = False
    version: int = 1  # rises with each change of the networks, clients or directories
    clients: tuple[ShareClient, ...] = ()
    directories: tuple[ShareDirectory, ...] = ()  # by id
    next_directory_id: int = 1
    step: ShareStep = ShareStep.UNASSIGNED
    server: str = ""
    server_address: str = ""
    generation: int = 0  # rises with each assignment, and each time that a server takes it
    taken_by: str = ""  # the server that took it last
    taken_from: str = ""  # the server before that one, until Ganesha runs again
    takeovers: int = 0

    def directory(self, directory_id: int) -> ShareDirectory | None:
        return next((d for d in self.directories if d.directory_id == directory_id), None)


@dataclass(frozen=True, slots=True)
class Gateway:
    """A service that exports volumes over NVMe/TCP."""

    name: str
    address: str  # IP:PORT, as hosts reach it
    instance_id: bytes  # of the process that has the name


@dataclass(frozen=True, slots=True)
class ExportHost:
    """The permission of an NVMe host to connect to an export."""

    nqn: str
    key: str = field(default="", repr=False)
    controller_key: str = field(default="", repr=False)
    read_only: bool = False
    node_id: str = ""  # of the publication that admits it


@dataclass(frozen=True, slots=True)
class ExportPath:
    gateway: str
    slot: int  # selects the gateway's range of controller ids


@dataclass(frozen=True, slots=True)
class Export:
    """A volume that gateways serve over NVMe/TCP (export_takeover.py has its invariant)."""

    volume_id: int
    hosts: tuple[ExportHost, ...] = ()  # by NQN
    any_host: bool = False
    read_only: bool = False
    published: bool = False  # its hosts are those of the volume's publications
    paths: tuple[ExportPath, ...] = ()  # by gateway
    pinned: bool = False  # its gateways were named, so none is added
    next_slot: int = 0
    active: str = ""  # the gateway that may attach the volume
    # These two are versions of the whole state, so that a later export never reuses them.
    generation: int = 0
    version: int = 0  # rises with every change that its gateways must apply
    failovers: int = 0

    @property
    def gateways(self) -> list[str]:
        return [path.gateway for path in self.paths]


class Reason(StrEnum):
    """Why a command was refused.

    A refusal is a result like any other: same log, same refusal (R16).
    """

    NOT_FOUND = "not_found"
    EXISTS = "exists"
    INVALID = "invalid"
    CONFLICT = "conflict"
    NO_PLACEMENT = "no_placement"
    FENCED = "fenced"
    FULL = "full"
    FORBIDDEN = "forbidden"


def ending(volume_name: str, attachment_id: int) -> str:
    """What ends an attachment, whoever has it."""
    return f"`curve volume detach {volume_name} --attachment {attachment_id}`"


def freeing(volume: Volume, attachment: Attachment | None = None) -> str:
    """How whoever has it gives it up, without I/O errors in a file system that is mounted; a
    sentence without its end. Without an attachment: of its first publication.
    """
    node_id = attachment.node_id if attachment else volume.publications[0].node_id
    if attachment is None or volume.publication(node_id):
        return (
            f"End the pods that use it; where Kubernetes has forgotten it, use "
            f"{unpublishing(volume.name)}"
        )
    if node_id:
        return f"Unmount it on {node_id}, then run `curve volume detach {volume.name}` there"
    end = ending(volume.name, attachment.attachment_id)
    if attachment.holder.startswith((EXPORT_HOLDER, NVME_EXPORT_HOLDER)):
        return (
            f"End the export with `curve volume unexport {volume.name}`, or, if its process is "
            f"gone, with {end}"
        )
    return f"End that process; if it is gone already, use {end}"


def unpublishing(volume_name: str, node_id: str = "") -> str:
    """What takes a volume away from a node that Kubernetes has forgotten, or from all."""
    return f"`curve volume unpublish {volume_name}{f' --node {node_id}' if node_id else ''}`"


@dataclass(frozen=True, slots=True)
class Refusal:
    reason: Reason
    message: str
    remedy: str = ""


class RefusedError(Exception):
    """Ends a command without a change."""

    def __init__(self, reason: Reason, message: str, remedy: str = "") -> None:
        super().__init__(message)
        self.refusal = Refusal(reason, message, remedy)


def refuse_invalid(complaint: str | None, remedy: str = "") -> None:
    """Raises RefusedError if a check of limits.py returned a complaint."""
    if complaint:
        raise RefusedError(Reason.INVALID, complaint, remedy)


def check_intact(volume: Volume) -> None:
    """Raises RefusedError if it is a damaged snapshot."""
    if volume.snapshot is not None and volume.snapshot.damaged:
        raise RefusedError(
            Reason.CONFLICT,
            f"Snapshot '{volume.name}' is damaged: a forced reconfiguration lost a part of it.",
            f"Use another snapshot, and run `curve snapshot delete {volume.name}`.",
        )


def check_mode(volume: Volume, mode: AttachMode) -> None:
    """Raises RefusedError if it is a snapshot that cannot be used in this mode."""
    check_intact(volume)
    if volume.snapshot is not None and mode is not AttachMode.READ_ONLY:
        raise RefusedError(
            Reason.INVALID,
            f"'{volume.name}' is a snapshot, so it can only be read.",
            f"Use it read-only, or write to a clone: curve volume clone {volume.name} NAME",
        )


@dataclass(frozen=True, slots=True)
class Postponed:
    """The command has changed nothing and is not remembered, so it can be proposed again."""

    volume_id: int  # worth trying once this one is not busy (state.py); 0: the proposer knows when
    message: str


class PostponedError(Exception):
    """Ends a command with Postponed."""

    def __init__(self, volume_id: int, message: str) -> None:
        super().__init__(message)
        self.postponed = Postponed(volume_id, message)


@dataclass(frozen=True, slots=True)
class SnapshotsTaken:
    snapshot_ids: tuple[int, ...]  # in the order of the request


@dataclass(frozen=True, slots=True)
class Attached:
    attachment: Attachment
    fenced: tuple[Attachment, ...]  # whom it put out


@dataclass(frozen=True, slots=True)
class Detached:
    volume_id: int
    was_attached: bool


@dataclass(frozen=True, slots=True)
class Published:
    volume_id: int
    publication: Publication


@dataclass(frozen=True, slots=True)
class Unpublished:
    volume_id: int
    was_published: bool
    fence_seq: int  # once this one is everywhere the node can do nothing more


@dataclass(frozen=True, slots=True)
class Deleted:
    volume_id: int
    trash_expires_at_ms: int = 0


@dataclass(frozen=True, slots=True)
class ShareChanged:
    """Stands for the share in a remembered result, because a whole share can be large."""

    version: int
    generation: int


@dataclass(frozen=True, slots=True)
class Done:
    """Of commands that have nothing to tell."""

    changed: bool


Result = (
    Refusal
    | Postponed
    | SnapshotsTaken
    | Volume
    | Pool
    | Chunkserver
    | Cluster
    | Attached
    | Detached
    | Published
    | Unpublished
    | Node
    | Deleted
    | DeletedPool
    | Done
    | Move
    | ShareChanged
    | ShareDirectory
    | TransferChanged
    | KeyRevoked
)
