"""What can be asked of the state machine: one frozen record per command.

Invariant (R16): time, randomness and placement are decided before a command is proposed, so each
command carries them; none holds an unordered map. `request_id` (16 bytes) is set on what a client
asks, and empty on what the metaserver tells itself, which is idempotent by nature. Encoding:
docs/formats/metaserver-log.md. Any thread.
"""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.qos import QosLimits
from metaserver.domain.admin_commands import AdminCommand
from metaserver.domain.entities import (
    NO_SETTINGS,
    AttachMode,
    ExportHost,
    FailureDomain,
    Growth,
    MoveReason,
    MoveStep,
    PoolSettings,
    Schedule,
    Silence,
    StoreMark,
    VolumeContent,
)
from metaserver.domain.fencing import REVOKED_MAX_FORMERLY
from metaserver.domain.key_records import AdoptBackups, CreateKey, RevokeKey
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, since
from metaserver.domain.roster import SetRoster
from metaserver.domain.snapshot_commands import SnapshotCommand
from metaserver.domain.transfer_commands import TransferCommand
from metaserver.domain.transfer_records import Content, Remote

# In logs from before the leader said to how many nodes a volume may be published.
PUBLICATIONS_MAX_FORMERLY = 64
# In logs from before the leader said how long a node's id may be.
NODE_CHARACTERS_MAX_FORMERLY = 192

# Above a version that somebody has: more changes than were made since.
VERSIONS_AHEAD = 1 << 32
# Nobody has one above it, and what is raised above it still fits 64 bits.
VERSION_MAX = 1 << 62


@dataclass(frozen=True, slots=True)
class InitCluster:
    """The first command of a cluster; later ones change nothing."""

    cluster_id: bytes
    name: str
    at_ms: int
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class RegisterChunkserver:
    store_id: bytes
    data_address: str
    admin_address: str
    http_address: str
    zone: str
    server: str
    capacity_bytes: int
    at_ms: int
    request_id: bytes = b""


@since(LOG_0_2)
@since(LOG_0_3, "log_version")
@dataclass(frozen=True, slots=True)
class RequireFeatures:
    """Begins an agreement. Older programs are shut out from here on.

    Without any feature, it only raises the log version, or records its request id.
    """

    features: int
    request_id: bytes = b""
    log_version: int = 0  # shuts out metaservers of version 0.2.0


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmFeatures:
    """Ends an agreement: every store has durably enabled these required features."""

    features: int
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class NoteSilences:
    """So that the next leader goes on counting. With 0 ms the chunkserver was heard again."""

    silences: tuple[Silence, ...]
    request_id: bytes = b""


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class NoteMarks:
    """Replaces the marks of these stores, so that later leaders can show them (R19)."""

    marks: tuple[StoreMark, ...]
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class RaiseVersions:
    """Somebody has a newer table than the state: these metaservers came back from an older one.
    `version` is above all that were given out since, so that nobody takes a new table for an old.
    """

    version: int
    request_id: bytes = b""


@since(LOG_0_2, "growth", "settings")
@dataclass(frozen=True, slots=True)
class CreatePool:
    """With its placement: `placements[i]` is copyset i, positions in `stores`, the preferred leader
    first.
    """

    request_id: bytes
    at_ms: int
    name: str
    replica_count: int
    failure_domain: FailureDomain
    stores: tuple[bytes, ...]
    placements: tuple[tuple[int, ...], ...]
    volume_ids: int = 0  # its volumes get ids of their own, so many at once; 0: the next ones
    growth: Growth = Growth.UNSTATED
    settings: PoolSettings = NO_SETTINGS


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class GrowPool:
    """Appends `placements`, which are as in CreatePool, and sets `growth` unless it is UNSTATED."""

    request_id: bytes
    pool_id: int
    growth: Growth = Growth.UNSTATED
    first_index: int = 0  # of the new copysets: refused unless the pool has so many
    stores: tuple[bytes, ...] = ()
    placements: tuple[tuple[int, ...], ...] = ()


@dataclass(frozen=True, slots=True)
class ConfirmFormed:
    """The store has all its copysets of the pool durable (R1)."""

    pool_id: int
    store_id: bytes
    request_id: bytes = b""


@since(LOG_0_2, "schedules")
@dataclass(frozen=True, slots=True)
class CreateVolume:
    request_id: bytes
    at_ms: int
    name: str
    pool_name: str
    size_bytes: int
    stripe_unit_bytes: int
    stripe_count: int
    labels: tuple[tuple[str, str], ...] = ()  # sorted
    content: VolumeContent = VolumeContent.UNKNOWN  # of a log from before it was kept
    region_chunks: int = 1  # of a log from before there were any
    schedules: tuple[Schedule, ...] = ()


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class LoadVolume:
    request_id: bytes
    volume: CreateVolume  # size_bytes 0: that of the content
    remote: Remote
    content: Content
    share: bool = False


@since(LOG_0_2, "fence_seq")
@dataclass(frozen=True, slots=True)
class ResizeVolume:
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    size_bytes: int
    fence_seq: int = 0  # the copysets that the new size adds have applied this fence (R12)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetVolumeQos:
    request_id: bytes
    name: str
    volume_id: int
    limits: QosLimits
    changed: tuple[str, ...]  # the fields of `limits` to set; the volume keeps its other limits


@since(LOG_0_2, "trash_at_ms")
@dataclass(frozen=True, slots=True)
class DeleteVolume:
    request_id: bytes
    name: str
    volume_id: int
    force: bool
    trash_at_ms: int = 0  # not 0: the present time, and it goes to the trash if its pool has one


@dataclass(frozen=True, slots=True)
class ConfirmDeleted:
    """Every copyset of the pool has the volume's fence at infinity."""

    volume_id: int
    request_id: bytes = b""


@since(LOG_0_2, "gateway", "gateway_generation", "key")
@dataclass(frozen=True, slots=True)
class AttachVolume:
    request_id: bytes
    at_ms: int
    name: str
    volume_id: int
    mode: AttachMode
    holder: str
    refuse_when_attached: bool
    node_id: str = ""
    published: bool = False  # only by virtue of the node's publication
    # Opened again by whoever has this attachment, or of its node a newer one, which ends. Refused
    # if there is none: somebody else may have the volume.
    continues: int = 0
    revoked_max: int = REVOKED_MAX_FORMERLY  # refused if more epochs would be; 0: any number
    gateway: str = ""  # refused unless it is active for the volume's export, in this generation
    gateway_generation: int = 0
    key: str = ""  # machine.py takes it from the log entry


@since(LOG_0_2, "characters_max")
@dataclass(frozen=True, slots=True)
class RegisterNode:
    """New, or another than before."""

    request_id: bytes
    at_ms: int
    node_id: str
    zone: str
    volumes_max: int = 0
    instead_of: str = ""  # a node that is forgotten for it, unless volumes are published to that
    characters_max: int = NODE_CHARACTERS_MAX_FORMERLY  # a longer id or zone is refused


@dataclass(frozen=True, slots=True)
class PublishVolume:
    """Permits a node to attach it."""

    request_id: bytes
    at_ms: int
    volume_id: int
    node_id: str
    mode: AttachMode
    single_node: bool
    publications_max: int = PUBLICATIONS_MAX_FORMERLY  # refused if there would be more


@dataclass(frozen=True, slots=True)
class UnpublishVolume:
    """Takes the permission back and puts the node's attachments out (R12)."""

    request_id: bytes
    volume_id: int
    node_id: str  # empty: all nodes that have one


@dataclass(frozen=True, slots=True)
class SetVolumeContent:
    request_id: bytes
    volume_id: int
    content: VolumeContent


@dataclass(frozen=True, slots=True)
class ConfirmFenced:
    """Every copyset that the volume reaches has applied its fence number `fence_seq` (R12)."""

    volume_id: int
    fence_seq: int
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class DetachVolume:
    request_id: bytes
    volume_id: int
    attachment_id: int
    # Instead of both ids: of an attach that was given up. One that comes late is refused.
    attach_request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class DrainChunkserver:
    """Begins to empty it, or with `drain` false takes that back."""

    request_id: bytes
    store_id: bytes
    drain: bool


@dataclass(frozen=True, slots=True)
class RemoveChunkserver:
    """For good. Refused while it holds or is to get a replica, unless its data is lost."""

    request_id: bytes
    store_id: bytes
    lost: bool = False


@since(LOG_0_3, "reverted")
@dataclass(frozen=True, slots=True)
class WriteOffMembers:
    """The copyset is to go on without its members on removed chunkservers."""

    copyset_id: int
    request_id: bytes = b""
    reverted: bool = False  # it needs no removed member: a majority is in an earlier state (R19)


@dataclass(frozen=True, slots=True)
class EndWriteOff:
    """It is led, and has every fence (R12)."""

    copyset_id: int
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class StartMove:
    copyset_id: int
    source: bytes
    target: bytes
    reason: MoveReason
    why: str
    size_bytes: int
    at_ms: int
    request_id: bytes = b""
    unformed: bool = False  # the pool may be, if the target and the other replicas are formed
    without_removed: bool = False  # those on removed chunkservers never will be: they do not count


@dataclass(frozen=True, slots=True)
class AdvanceMove:
    """To FILL once the target is a committed learner, to REMOVE once it votes.

    With `instead`, from REMOVE or CANCEL to either: there is one voter too many, and another one
    goes than was said before.
    """

    copyset_id: int
    move_id: int
    step: MoveStep
    request_id: bytes = b""
    source: bytes = b""  # with REMOVE: this replica goes, which was lost, and not the move's source
    why: str = ""  # with `source` or `instead`
    instead: bool = False


@dataclass(frozen=True, slots=True)
class CancelMove:
    """Gives it up; only before the target votes."""

    copyset_id: int
    move_id: int
    why: str
    request_id: bytes = b""
    stalled: bool = False  # the target, though alive, is not filled


@dataclass(frozen=True, slots=True)
class EndMove:
    """The source, or of a cancelled move the target, is out of the committed configuration.

    `preferred_leader` follows when it was the source; empty leaves it.
    """

    copyset_id: int
    move_id: int
    preferred_leader: bytes
    size_bytes: int
    at_ms: int
    request_id: bytes = b""
    out: bytes = b""  # not empty: this one is, and nothing changes if the move says another by now


@dataclass(frozen=True, slots=True)
class PreferLeader:
    copyset_id: int
    store_id: bytes
    request_id: bytes = b""


@dataclass(frozen=True, slots=True)
class ConfirmPreferred:
    """The copyset's committed configuration has this preferred leader."""

    copyset_id: int
    store_id: bytes
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateShare:
    """Creates the volume and the share together."""

    request_id: bytes
    volume: CreateVolume  # without a request id
    floating_address: str
    allowed_networks: tuple[str, ...]
    for_directories: bool


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdateShare:
    request_id: bytes
    volume_id: int
    allow: tuple[str, ...]
    disallow: tuple[str, ...]
    sets_address: bool
    floating_address: str


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class PublishShare:
    request_id: bytes
    volume_id: int
    directory_id: int
    node_id: str
    read_only: bool
    single_node: bool


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UnpublishShare:
    request_id: bytes
    volume_id: int
    directory_id: int
    node_id: str  # empty: all nodes


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetShareClientAddress:
    """Records the address from which a node mounts, in every share that is published to it."""

    node_id: str
    address: str
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateShareDirectory:
    request_id: bytes
    volume_id: int
    name: str
    size_bytes: int
    enforce_size: bool
    keep: bool
    labels: tuple[tuple[str, str], ...]  # sorted


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ResizeShareDirectory:
    request_id: bytes
    volume_id: int
    directory_id: int
    size_bytes: int


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeleteShareDirectory:
    request_id: bytes
    volume_id: int
    directory_id: int


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmDirectoriesRemoved:
    """The share's server has removed the files of these deleted directories."""

    volume_id: int
    directory_ids: tuple[int, ...]
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class AssignShare:
    """Changes nothing unless the share still has this generation."""

    volume_id: int
    generation: int
    server: str  # empty: none
    server_address: str
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class TakeShare:
    """Publishes the volume to the assigned server alone, and fences all others (R12)."""

    request_id: bytes
    at_ms: int
    volume_id: int
    node_id: str


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmServing:
    """Ganesha answers in this generation, so the agents may forward clients to it."""

    volume_id: int
    generation: int
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RegisterGateway:
    """Gives the name to a new process, and fences the attachments of the previous one (R12)."""

    name: str
    address: str
    instance_id: bytes
    replaces: bytes  # changes nothing unless this process has the name; empty: none has
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RemoveGateway:
    request_id: bytes
    name: str


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateExport:
    request_id: bytes
    volume_id: int
    hosts: tuple[ExportHost, ...]
    any_host: bool
    read_only: bool
    gateways: tuple[str, ...]  # empty: the least loaded of `up`
    up: tuple[str, ...]  # the gateways that the leader hears


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdateExport:
    request_id: bytes
    volume_id: int
    allow: tuple[ExportHost, ...] = ()
    disallow: tuple[str, ...] = ()
    sets_any_host: bool = False
    any_host: bool = False
    gateways: tuple[str, ...] = ()  # empty: they stay


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeleteExport:
    request_id: bytes
    volume_id: int


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class PublishExport:
    """Creates the publication and, if need be, the export, and admits the node's NVMe host."""

    request_id: bytes
    publication: PublishVolume  # without a request id
    host: ExportHost
    up: tuple[str, ...]


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class AddExportPaths:
    """Gives an export that has too few gateways the least loaded of `up`."""

    volume_id: int
    up: tuple[str, ...]
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ActivateGateway:
    """Fences the active gateway (R12). Changes nothing unless the export has this generation."""

    volume_id: int
    generation: int
    gateway: str  # empty: none
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RestorePart:
    """Adds records to a state that has no cluster yet (restore/seed.py)."""

    snapshot: bytes  # compressed with zlib
    first: bool = False  # the state is emptied before
    request_id: bytes = b""


Command = (
    InitCluster
    | RestorePart
    | SetRoster
    | RegisterChunkserver
    | RequireFeatures
    | ConfirmFeatures
    | NoteSilences
    | NoteMarks
    | RaiseVersions
    | CreatePool
    | GrowPool
    | ConfirmFormed
    | CreateVolume
    | ResizeVolume
    | SetVolumeQos
    | DeleteVolume
    | ConfirmDeleted
    | AttachVolume
    | ConfirmFenced
    | DetachVolume
    | RegisterNode
    | PublishVolume
    | UnpublishVolume
    | SetVolumeContent
    | DrainChunkserver
    | RemoveChunkserver
    | WriteOffMembers
    | EndWriteOff
    | StartMove
    | AdvanceMove
    | CancelMove
    | EndMove
    | PreferLeader
    | ConfirmPreferred
    | CreateShare
    | UpdateShare
    | PublishShare
    | UnpublishShare
    | SetShareClientAddress
    | CreateShareDirectory
    | ResizeShareDirectory
    | DeleteShareDirectory
    | ConfirmDirectoriesRemoved
    | AssignShare
    | TakeShare
    | ConfirmServing
    | RegisterGateway
    | RemoveGateway
    | CreateExport
    | UpdateExport
    | DeleteExport
    | PublishExport
    | AddExportPaths
    | ActivateGateway
    | SnapshotCommand
    | LoadVolume
    | TransferCommand
    | AdminCommand
    | CreateKey
    | RevokeKey
    | AdoptBackups
)
