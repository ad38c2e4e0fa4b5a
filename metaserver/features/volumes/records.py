"""The record of a volume or a snapshot, and the remedies that refusals about one give."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass, replace
from enum import StrEnum

from curve_py.base.command_text import command_text
from curve_py.base.types import (
    EXPORT_HOLDER,
    LOSS_LABEL,
    NVME_EXPORT_HOLDER,
    SECTOR_BYTES,
    VHOST_USER_EXPORT_HOLDER,
)
from curve_py.records.qos import NO_LIMITS, QosLimits
from metaserver.domain.log_version import LOG_0_7, since
from metaserver.domain.results import Reason, RefusedError
from metaserver.features.attachments.records import Attachment, AttachMode, Fence, Publication
from metaserver.features.mirrors.records import FormerPlace, MirrorPlace
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Schedule, Snapshot

# The stores know a volume or a snapshot by its *data id*. A deleted id never returns, so each move
# to another pool needs a new one: the id, with the number of that move in its upper bits (R27).
_ID_BITS = 53
MOVES_MAX = 1023
_TIME_DIGITS_MAX = 14  # of a time in milliseconds that is a date


def data_id(volume_id: int, moves: int) -> int:
    return volume_id | moves << _ID_BITS


def plain_id(stored_id: int) -> int:
    return stored_id & (1 << _ID_BITS) - 1


def moves_in(stored_id: int) -> int:
    return stored_id >> _ID_BITS


class VolumeContent(StrEnum):
    """What is known of what was written: decides whether a file system may be made on it."""

    UNKNOWN = "unknown"  # somebody may have written to it
    NEW = "new"  # nobody has, but perhaps a mkfs that was cut off
    RAW = "raw"  # used as a raw block device
    EXT4 = "ext4"
    XFS = "xfs"


@dataclass(frozen=True, slots=True)
class Branch:
    """A volume's last clone, rollback or load. It is kept, so that a lost one can be repeated."""

    serial: int
    snapshot_id: int
    # The snapshot exists in the copysets that a volume of this size reaches.
    snapshot_bytes: int
    size_bytes: int  # the copysets that this size reaches get the branch
    confirmed: bool = False
    lost: bool = False  # some copyset did not have the snapshot
    loads: bool = False  # `snapshot_id` is the base of a load


@dataclass(frozen=True, slots=True)
class Trashed:
    """What marks a volume record as being in the trash. The record keeps its last name."""

    deleted_at_ms: int
    expires_at_ms: int
    share: Share | None = None  # without its server and clients


@dataclass(frozen=True, slots=True)
class LastBackup:
    """The newest backup of a volume. Both fields are empty if none is known to remain."""

    taken_at_ms: int = 0  # of its snapshot
    backup: str = ""  # VOLUME@ID; a worker before version 0.4.0 reports none


class OriginKind(StrEnum):
    CLONE = "clone"
    RESTORE = "restore"
    IMPORT = "import"


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class Origin:
    """What a volume was created from. No snapshot, clone or later owner inherits it.

    Each text has at most URL_CHARACTERS_MAX characters, and none has a credential.
    """

    kind: OriginKind
    source: str  # the name that a clone's source had, or the URL of a repository or an image
    # Keys that are limited to another pool learn only `kind`. With 0, that holds for the keys of
    # every pool.
    pool_id: int
    source_id: int = 0  # of a clone
    version: str = ""  # as in Content
    format: str = ""  # of an image, as in Content
    repository: str = ""  # the name under which a restore has used the repository
    receiver: str = ""  # the project to which `source` was offered; its keys learn that name


@since(LOG_0_7, "origin", "trash_name", "lost_at_ms")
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
    fence_seq: int  # the sequence number of `fence`, which rises with each change of it
    fenced_seq: int  # every copyset that it reaches has applied the fence of this number
    attachments: tuple[Attachment, ...]  # by epoch
    labels: tuple[tuple[str, str], ...] = ()  # sorted; what its maker wants remembered with it
    content: VolumeContent = VolumeContent.UNKNOWN
    publications: tuple[Publication, ...] = ()  # sorted by node
    # So many neighbouring chunks share a copyset (curve_py/rules/placement.py).
    region_chunks: int = 1
    # The volume uses the first so many copysets of its pool. 0 means the pool's original count.
    copyset_count: int = 0
    snapshot: Snapshot | None = None
    hidden: bool = False  # the metaserver created it for itself
    # If this is a hidden copy of a snapshot, the id of that snapshot.
    copy_of: int = 0
    branch: Branch | None = None
    source_id: int = 0  # the snapshot or volume that it was cloned from, until it is flattened
    source_name: str = ""
    flattening: bool = False
    schedules: tuple[Schedule, ...] = ()  # by name
    qos: QosLimits = NO_LIMITS
    trashed: Trashed | None = None
    sector_bytes: int = SECTOR_BYTES  # of its devices
    mirror: MirrorPlace | None = None
    former: FormerPlace | None = None
    uncovered: tuple[str, ...] = ()  # the policies that select it, but cannot give it a schedule
    last_backup: LastBackup | None = None  # since version 11 of the log
    # The number of the move in its data id. Records that share layers have the same number.
    moves: int = 0
    moves_tried: int = 0  # the number of its own last move, which may have been cancelled
    origin: Origin | None = None
    trash_name: str = ""  # the name that it had when it last came out of the trash
    lost_at_ms: int = 0  # read it through `loss_mark`

    @property
    def data_id(self) -> int:
        return data_id(self.volume_id, self.moves)

    @property
    def loss_mark(self) -> int:
        """Not 0: it may have lost acknowledged writes at that time (domain/data_loss.py)."""
        if self.lost_at_ms or not self.labels:
            return self.lost_at_ms
        owner, _, at_ms = dict(self.labels).get(LOSS_LABEL, "").partition(":")
        is_time = at_ms.isdecimal() and len(at_ms) <= _TIME_DIGITS_MAX
        return int(at_ms) if is_time and owner == str(self.volume_id) else 0

    @property
    def last_move(self) -> int:
        return max(self.moves, self.moves_tried)

    def moved_to(self, place: Volume) -> Volume:
        """With the data id and the placement of that record. No branch is repeated there."""
        return replace(
            self,
            pool_id=place.pool_id,
            placement_id=place.placement_id,
            copyset_count=place.copyset_count,
            moves=moves_in(place.data_id),
            branch=replace(self.branch, serial=0) if self.branch and self.branch.loads else None,
            source_id=0,
            source_name="",
            flattening=False,
        )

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
        return self.snapshot is not None and not (self.hidden or self.snapshot.attempt)

    @property
    def is_standby(self) -> bool:
        return self.mirror is not None and self.mirror.barred

    @property
    def is_branching(self) -> bool:
        return self.branch is not None and not self.branch.confirmed

    @property
    def is_fenced(self) -> bool:
        """Whether every attachment that has ended is shut out (R12)."""
        return self.fenced_seq >= self.fence_seq or not self.was_active

    @property
    def is_changing_nodes(self) -> bool:
        """Whether it is published to both nodes of a live migration (R12)."""
        return len(self.publications) == 2 and self.publications[0].mode is AttachMode.EXCLUSIVE

    @property
    def exclusive_attachments(self) -> tuple[Attachment, ...]:
        """There are two during a live migration."""
        return tuple(a for a in self.attachments if a.mode is AttachMode.EXCLUSIVE)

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

    volume_id: int  # its data id
    pool_id: int
    name: str
    reached: tuple[int, ...] = ()  # indexes of the copysets that it reached; empty: perhaps all
    after: tuple[int, ...] = ()  # deletions that must reach their copysets first (R27)


@dataclass(frozen=True, slots=True)
class Deleted:
    volume_id: int
    trash_expires_at_ms: int = 0


def ending(volume_name: str, attachment_id: int) -> str:
    """Returns the command that ends an attachment of any client."""
    return command_text("`curve volume detach {} --attachment {}`", volume_name, attachment_id)


def freeing(
    kubernetes_nodes: Container[str], volume: Volume, attachment: Attachment | None = None
) -> str:
    """Tells how the volume's user can release it without I/O errors in a mounted file system.

    The sentence lacks its full stop. Without an attachment, it is about the publications. The
    words depend on the user's node, because one cluster can serve both Kubernetes and other hosts.
    """
    published = [each.node_id for each in volume.publications]
    if attachment:
        published = [each for each in published if each == attachment.node_id]
    if any(each in kubernetes_nodes for each in published):
        return (
            "End the pods that use it, and try again once Kubernetes has detached it; where "
            f"Kubernetes has forgotten it, use {unpublishing(volume.name)}"
        )
    if attachment is None:
        return f"Run {unpublishing(volume.name)}"
    if (node_id := attachment.node_id) and not attachment.is_of_exporter:
        detach = command_text("`curve volume detach {}`", volume.name)
        steps = f"Unmount it on {node_id}, then run {detach} there"
        if published:
            steps += f" (it stays published until {unpublishing(volume.name, node_id)})"
        return steps
    end = ending(volume.name, attachment.attachment_id)
    if attachment.holder.startswith(VHOST_USER_EXPORT_HOLDER):
        return (
            command_text(
                "Stop its guest and run `curve volume unexport {}` on that host, or, if the "
                "host is gone, ",
                volume.name,
            )
            + f"use {end}"
        )
    if attachment.holder.startswith((EXPORT_HOLDER, NVME_EXPORT_HOLDER)):
        return (
            command_text(
                "End the export with `curve volume unexport {}`, or, if its process is gone, ",
                volume.name,
            )
            + f"with {end}"
        )
    return f"End that process; if it is gone already, use {end}"


def unpublishing(volume_name: str, node_id: str = "") -> str:
    """Returns the command that takes a volume from a node, or from all nodes."""
    if not node_id:
        return command_text("`curve volume unpublish {}`", volume_name)
    return command_text("`curve volume unpublish {} --node {}`", volume_name, node_id)


def check_intact(volume: Volume) -> None:
    """Raises RefusedError if it is a damaged snapshot."""
    if volume.snapshot is not None and volume.snapshot.damaged:
        raise RefusedError(
            Reason.CONFLICT,
            f"Snapshot '{volume.name}' is damaged: a forced reconfiguration lost a part of it.",
            command_text("Use another snapshot, and run `curve snapshot delete {}`.", volume.name),
        )


def check_not_standby(volume: Volume, participle: str) -> None:
    if volume.mirror is not None and volume.mirror.barred:
        name = volume.mirror.name
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is a standby of mirror '{name}', so it cannot be "
            f"{participle}.",
            command_text(
                "Use a clone (`curve mirror drill {}`), or promote or disable the mirror.", name
            ),
        )


def check_mode(volume: Volume, mode: AttachMode) -> None:
    """Raises RefusedError if it is a standby, or a snapshot that cannot be used in this mode."""
    check_not_standby(volume, "attached")
    check_intact(volume)
    if volume.snapshot is not None and mode is not AttachMode.READ_ONLY:
        raise RefusedError(
            Reason.INVALID,
            f"'{volume.name}' is a snapshot, so it can only be read.",
            command_text(
                "Use it read-only, or write to a clone: curve volume clone {} NAME", volume.name
            ),
        )


def facts_of(snapshot: Volume) -> Snapshot:
    assert snapshot.snapshot is not None
    return snapshot.snapshot
