"""Volumes, their attachments and their space."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from curve_py.base.types import SECTOR_BYTES, uuid_text
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import qos_pb2
from curve_py.records.by_name import record_from
from curve_py.records.qos import NO_LIMITS, QosLimits
from curve_py.records.snapshots import ScheduleInfo, is_snapshot_name, schedule_info


class AttachMode(StrEnum):
    """Decides which other attachments a volume may have at the same time (R12)."""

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


_MODE_FROM_PROTO = {number: mode for mode, number in MODE_TO_PROTO.items()}
_CONTENTS = {
    pb.VOLUME_CONTENT_NEW: "new",
    pb.VOLUME_CONTENT_RAW: "raw",
    pb.VOLUME_CONTENT_EXT4: "ext4",
    pb.VOLUME_CONTENT_XFS: "xfs",
}


@dataclass(frozen=True, slots=True)
class AttachmentInfo:
    attachment_id: int
    epoch: int
    mode: AttachMode
    active: bool  # False while its fence is not applied everywhere
    holder: str
    attached_at_ms: int
    node_id: str = ""  # set if a node agent holds the attachment
    host: str = ""  # where its client runs; empty if that is unknown
    zone: str = ""


@dataclass(frozen=True, slots=True)
class PublicationInfo:
    """The permission of a node to attach."""

    node_id: str
    mode: AttachMode
    single_node: bool
    published_at_ms: int


@dataclass(frozen=True, slots=True)
class OriginInfo:
    """What a volume was created from. A key that may not learn the source gets only `kind`."""

    kind: str  # clone, restore or import
    source: str = ""  # a snapshot or a volume, or the URL of a repository or an image
    source_id: int = 0  # of a clone's source
    repository: str = ""  # its name at the restore
    version: str = ""  # a backup's VOLUME@ID, or what identifies an image's content
    format: str = ""  # of an image
    sha256: str = ""  # if the import has checked it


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
    content: str = "unknown"  # new, raw, ext4, xfs; unknown: a client may have written to it
    publications: tuple[PublicationInfo, ...] = ()
    is_share: bool = False
    is_exported: bool = False  # on NVMe/TCP gateways
    is_snapshot: bool = False
    source: str = ""  # what it was cloned from, which may be deleted; "": no clone, or flattened
    flattening: bool = False
    snapshot_count: int = 0
    schedules: tuple[ScheduleInfo, ...] = ()
    load_id: int = 0  # not 0: this task has yet to load a part of its content
    qos: QosLimits = NO_LIMITS  # its own
    sector_bytes: int = SECTOR_BYTES  # of its devices
    mirror: str = ""  # the mirror that contains the volume
    is_standby: bool = False  # only that mirror may use it
    move_id: int = 0  # not 0: this task moves it to the pool `moving_to`
    moving_to: str = ""
    origin: OriginInfo | None = None  # None: created empty, or before the upgrade to 0.7.0
    lost_at_ms: int = 0  # not 0: it may lack writes, whose loss was accepted at that time
    flatten_id: int = 0  # not 0: this task flattens it
    effective_qos: QosLimits = NO_LIMITS  # what applies, with defaults and maximums


@dataclass(frozen=True, slots=True)
class StoreSpace:
    store_id: str
    allocated_bytes: int | None  # None: the chunkserver did not answer


@dataclass(frozen=True, slots=True)
class VolumeUsage:
    size_bytes: int
    allocated_bytes: int  # on all stores that answered, replicas counted
    stores: tuple[StoreSpace, ...]


def qos_limits(message: qos_pb2.QosLimits) -> QosLimits:
    return QosLimits(**{limit.name: value for limit, value in message.ListFields()})


def origin_info(message: pb.VolumeOrigin) -> OriginInfo:
    """An image's version is the text of a Pin (curve_py/transfers/sources/pin.py)."""
    pinned = dict(re.findall('"(format|sha256)":"([0-9a-z]+)"', message.version))
    image_format, sha256 = pinned.get("format", message.format), pinned.get("sha256", "")
    return record_from(OriginInfo, message, format=image_format, sha256=sha256)


def volume_info(message: pb.Volume) -> VolumeInfo:
    qos = qos_limits(message.qos)
    return record_from(
        VolumeInfo,
        message,
        volume_id=message.id,
        pool=message.pool_name,
        attachments=tuple(
            record_from(
                AttachmentInfo,
                attachment,
                attachment_id=attachment.id,
                mode=_MODE_FROM_PROTO[attachment.mode],
                active=attachment.state == pb.ATTACH_STATE_ACTIVE,
            )
            for attachment in message.attachments
        ),
        content=_CONTENTS.get(message.content, "unknown"),
        publications=tuple(
            record_from(PublicationInfo, publication, mode=_MODE_FROM_PROTO[publication.mode])
            for publication in message.publications
        ),
        source=message.source_name,
        origin=origin_info(message.origin) if message.HasField("origin") else None,
        schedules=tuple(map(schedule_info, [*message.schedules, *message.policy_schedules])),
        qos=qos,
        effective_qos=qos_limits(message.effective_qos)
        if message.HasField("effective_qos")
        else qos,
        sector_bytes=message.sector_bytes or SECTOR_BYTES,
    )


def volume_usage(message: pb.VolumeUsage) -> VolumeUsage:
    stores = tuple(
        StoreSpace(uuid_text(store.store_id), None if store.unreachable else store.allocated_bytes)
        for store in message.stores
    )
    return VolumeUsage(message.size_bytes, message.allocated_bytes, stores)
