"""Between the messages that several features share and the records. Pure, any thread."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

from curve_py.access.key import Role
from curve_py.base.types import PROTOCOL_VERSION, name_prefix, volume_uuid
from curve_py.errors import InvalidError, UnsupportedError
from curve_py.proto import common_pb2, meta_pb2
from curve_py.proto.snapshot_pb2 import SnapshotSchedule
from curve_py.proto.transfer_pb2 import BackupTarget
from curve_py.records.by_name import message_from
from curve_py.records.qos import NO_LIMITS
from metaserver.domain.io_limits import effective_limits
from metaserver.domain.policies import is_stopped
from metaserver.domain.reach import copyset_count
from metaserver.domain.repositories import backup_key
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.transfers import is_paused
from metaserver.features.attachments.records import Attachment, AttachMode
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Origin, Volume, VolumeContent
from metaserver.service.acting_key import acting_key, is_visible, own_project
from metaserver.service.metaserver import ATTACH_SECONDS

_MODES = {
    AttachMode.EXCLUSIVE: meta_pb2.ATTACH_MODE_EXCLUSIVE,
    AttachMode.SHARED: meta_pb2.ATTACH_MODE_SHARED,
    AttachMode.READ_ONLY: meta_pb2.ATTACH_MODE_READ_ONLY,
}
_MODE_OF = {value: mode for mode, value in _MODES.items()}
_CONTENTS = {
    VolumeContent.UNKNOWN: meta_pb2.VOLUME_CONTENT_UNSPECIFIED,
    VolumeContent.NEW: meta_pb2.VOLUME_CONTENT_NEW,
    VolumeContent.RAW: meta_pb2.VOLUME_CONTENT_RAW,
    VolumeContent.EXT4: meta_pb2.VOLUME_CONTENT_EXT4,
    VolumeContent.XFS: meta_pb2.VOLUME_CONTENT_XFS,
}
_CONTENT_OF = {value: content for content, value in _CONTENTS.items()}


def check_header(header: common_pb2.RequestHeader) -> None:
    """Raises UnsupportedError for a version that this server does not speak."""
    if header.protocol_version > PROTOCOL_VERSION:
        raise UnsupportedError(
            f"The request has protocol version {header.protocol_version}; this metaserver speaks "
            f"{PROTOCOL_VERSION}.",
            "Update the metaservers first.",
        )


def request_id_of(header: common_pb2.RequestHeader) -> bytes:
    """Returns the id that every request for a change must have (R16). Raises InvalidError."""
    if len(header.request_id) != 16:
        raise InvalidError("A request that changes something needs a request id of 16 bytes.")
    return header.request_id


def mode_of(value: meta_pb2.AttachMode) -> AttachMode:
    mode = _MODE_OF.get(value)
    if mode is None:
        raise InvalidError("An attach says whether it is exclusive, shared or read-only.")
    return mode


def any_content_of(value: meta_pb2.VolumeContent) -> VolumeContent:
    return _CONTENT_OF.get(value, VolumeContent.UNKNOWN)


def attachment_message(volume: Volume, attachment: Attachment) -> meta_pb2.Attachment:
    active = volume.is_active(attachment)
    return message_from(
        meta_pb2.Attachment,
        attachment,
        id=attachment.attachment_id,
        mode=_MODES[attachment.mode],
        state=meta_pb2.ATTACH_STATE_ACTIVE if active else meta_pb2.ATTACH_STATE_PENDING,
    )


def volume_message(state: MetaState, volume: Volume) -> meta_pb2.Volume:
    export = state.exports.get(volume.volume_id)
    load = state.load_of(volume.volume_id)
    move = state.transfers.moves.get(volume.volume_id)
    flattening = state.transfers.flattenings.get(volume.volume_id) if volume.flattening else None
    host_nqns = {host.node_id: host.nqn for host in export.hosts} if export else {}
    limits = effective_limits(state, volume)
    return message_from(
        meta_pb2.Volume,
        volume,
        id=volume.volume_id,
        pool_name=state.pools[volume.pool_id].name,
        attachments=[attachment_message(volume, a) for a in volume.attachments],
        uuid=volume_uuid(state.cluster.cluster_id, volume.volume_id) if state.cluster else "",
        labels=dict(volume.labels),
        content=_CONTENTS[volume.content],
        publications=[
            meta_pb2.Publication(
                node_id=publication.node_id,
                mode=_MODES[publication.mode],
                single_node=publication.single_node,
                published_at_ms=publication.published_at_ms,
                host_nqn=host_nqns.get(publication.node_id, ""),
            )
            for publication in volume.publications
        ],
        is_share=volume.volume_id in state.shares,
        is_exported=export is not None,
        is_snapshot=volume.snapshot is not None,
        load_id=load.transfer_id if load else 0,
        flatten_id=flattening.transfer_id if flattening else 0,
        move_id=move.transfer_id if move else 0,
        moving_to=move.move.pool_name if move and move.move else "",
        move_effects=(),
        snapshot_count=len(state.snapshots.find(By.VOLUME_ID, volume.volume_id)),
        schedules=[schedule_message(state, each) for each in volume.schedules if not each.policy],
        policy_schedules=[schedule_message(state, e) for e in volume.schedules if e.policy],
        qos=None if volume.qos == NO_LIMITS else asdict(volume.qos),
        effective_qos=None if limits is volume.qos else asdict(limits),
        copyset_count=copyset_count(state.pools[volume.pool_id], volume),
        mirror=volume.mirror.name if volume.mirror else "",
        lost_at_ms=volume.loss_mark,
        source_name=shown_source_name(volume),
        trash_name=volume.trash_name if is_known_name(volume.trash_name) else "",
        was_loaded=volume.branch is not None and volume.branch.loads,
        origin=_origin_message(state, volume.origin) if volume.origin else None,
    )


def shown_source_name(clone: Volume) -> str:
    return clone.source_name if is_known_name(clone.source_name, clone.origin) else ""


def is_known_name(name: str, origin: Origin | None = None) -> bool:
    """Whether the acting key may learn the name of something that its volume came from.

    An admin can give a project a volume, or a clone of something that was never offered to it.
    """
    project = own_project()
    return not project or project in (origin and origin.receiver, name_prefix(name))


def _origin_message(state: MetaState, origin: Origin) -> meta_pb2.VolumeOrigin:
    if not _may_learn(state, origin):
        return meta_pb2.VolumeOrigin(kind=origin.kind)
    source = state.volumes.get(origin.source_id)
    is_named = source is not None and is_visible(state, origin.source_id)
    name = source.name if source and is_named else origin.source  # it may have been renamed
    return message_from(meta_pb2.VolumeOrigin, origin, source=name)


def _may_learn(state: MetaState, origin: Origin) -> bool:
    """A volume's source may belong to another team, and the services have no use for it."""
    key, pool = acting_key.get(), state.pools.get(origin.pool_id)
    if key is None:
        return True
    if key.role not in (Role.ADMIN, Role.PROVISIONER, Role.VIEWER):
        return False
    if key.project and key.project == origin.receiver:
        return True
    return is_visible(state, origin.source_id) or (pool is not None and pool.name == key.pool)


def check_reference(name: str, volume_id: int) -> None:
    if not name and not volume_id:
        raise InvalidError("The request names no volume.")


def seconds_left(context: Any) -> float:
    """A little less than the caller waits, so that it gets an answer and not a deadline."""
    left = context.time_remaining()
    return ATTACH_SECONDS if left is None else max(0.05, left - 0.1)


def schedule_message(state: MetaState, schedule: Schedule) -> SnapshotSchedule:
    policy = state.policies.get(schedule.policy)
    next_at_ms = policy.runs.next_at_ms if policy else schedule.next_at_ms
    return SnapshotSchedule(
        name=schedule.name,
        every_seconds=schedule.every_seconds,
        keep=schedule.keep,
        next_at_ms=0 if policy and is_stopped(state, policy) else next_at_ms,
        failure=schedule.failure,
        backup=target_message(state, schedule.backup) if schedule.backup else None,
        backed_up_at_ms=schedule.backed_up_at_ms,
    )


def target_message(state: MetaState, remote: Remote, *, of_mirror: bool = False) -> BackupTarget:
    """Without the secrets. A mirror has a key of its own."""
    return BackupTarget(
        url=remote.url,
        recipient=remote.recipient if of_mirror else backup_key(state, remote),
        bytes_per_second=remote.bytes_per_second,
        keep=remote.keep,
        owner=remote.owner.key if remote.owner else None,
        paused=is_paused(state, remote),
    )
