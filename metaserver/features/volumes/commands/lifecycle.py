"""The commands that create, resize, limit and delete volumes. A volume id is never used twice."""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import SECTOR_BYTES
from curve_py.parsing.sizes import format_size, is_exact_size
from curve_py.records.qos import EXCESS_REMEDY, QosLimits, complaint_about_excess
from metaserver.domain import fates, io_limits, mirrors, quotas, schedules, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import changes, joined
from metaserver.domain.fencing import without_attachments
from metaserver.domain.key_scope import check_writer
from metaserver.domain.limits import (
    check_labels,
    check_layout,
    check_name,
    possible_size,
)
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, since
from metaserver.domain.reach import count_for_new_volume, remove_volume, resize_needs_fence
from metaserver.domain.results import Done, PostponedError, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NEW_VOLUME, VOLUME, VOLUME_ID
from metaserver.domain.volume_sizes import older_holder, refuse_unfit_size
from metaserver.features.attachments.records import NO_EPOCHS
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Schedule
from metaserver.features.volumes.records import (
    Deleted,
    Trashed,
    Volume,
    VolumeContent,
    check_not_standby,
    freeing,
    plain_id,
)


@since(LOG_0_3, "sector_bytes")
@since(LOG_0_2, "schedules")
@dataclass(frozen=True, slots=True)
class CreateVolume(Command[Volume]):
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
    sector_bytes: int = SECTOR_BYTES


def size_and_pool(command: CreateVolume) -> str:
    size = format_size(command.size_bytes) if command.size_bytes else ""
    return joined(size, f"pool {command.pool_name}")


@handles(CreateVolume, NEW_VOLUME, fates.NAMES, "volume.create", size_and_pool)
def create_volume(state: MetaState, command: CreateVolume) -> Volume:
    refuse_invalid(check_name(command.name, "volume"))
    refuse_unfit_size(state, command.size_bytes, command.sector_bytes)
    refuse_invalid(
        check_layout(command.stripe_unit_bytes, command.stripe_count, command.region_chunks)
    )
    refuse_invalid(check_labels(command.labels))
    own_schedules = schedules.merged((), command.schedules, command.at_ms)
    if state.find_volume(command.name, 0) is not None:
        raise RefusedError(Reason.EXISTS, f"There is a volume '{command.name}' already.")
    pool = state.pool_of_name(command.pool_name)
    if pool is None:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"There is no pool '{command.pool_name}'.",
            command_text(
                "Make it once there are chunkservers: curve pool create {}", command.pool_name
            ),
        )
    quotas.admit(state, quotas.Addition(command.name, pool, command.size_bytes))
    volume_id = take_volume_id(state, pool.pool_id)
    volume = Volume(
        volume_id=volume_id,
        name=command.name,
        pool_id=pool.pool_id,
        size_bytes=command.size_bytes,
        stripe_unit_bytes=command.stripe_unit_bytes,
        stripe_count=command.stripe_count,
        placement_id=volume_id,  # its own root ancestor
        created_at_ms=command.at_ms,
        version=state.next_version(),
        next_epoch=1,
        fence=NO_EPOCHS,
        fence_seq=0,
        fenced_seq=0,
        attachments=(),
        labels=command.labels,
        content=command.content,
        region_chunks=command.region_chunks,
        copyset_count=count_for_new_volume(pool),
        schedules=own_schedules,
        sector_bytes=command.sector_bytes,
    )
    state.put_volume(volume)
    return volume


def new_relative(state: MetaState, of: Volume, at_ms: int) -> Volume:
    """A record with a new id, and with the size, content and placement of another one. The caller
    names it, and puts it into the state.
    """
    return Volume(
        volume_id=take_volume_id(state, of.pool_id),
        name="",
        pool_id=of.pool_id,
        size_bytes=of.size_bytes,
        stripe_unit_bytes=of.stripe_unit_bytes,
        stripe_count=of.stripe_count,
        placement_id=of.placement_id,
        created_at_ms=at_ms,
        version=state.next_version(),
        next_epoch=1,
        fence=NO_EPOCHS,
        fence_seq=0,
        fenced_seq=0,
        attachments=(),
        content=of.content,
        region_chunks=of.region_chunks,
        copyset_count=of.copyset_count,
        sector_bytes=of.sector_bytes,
        moves=of.moves,
    )


def take_volume_id(state: MetaState, pool_id: int) -> int:
    ids = state.volume_ids.get(pool_id)
    if ids is None:
        state.counters.next_volume_id += 1
        return state.counters.next_volume_id - 1
    if not ids.left:
        ids = replace(ids, next_id=state.counters.next_volume_id, left=ids.at_once)
        state.counters.next_volume_id += ids.at_once
    state.volume_ids[pool_id] = replace(ids, next_id=ids.next_id + 1, left=ids.left - 1)
    return ids.next_id


@since(LOG_0_2, "fence_seq")
@dataclass(frozen=True, slots=True)
class ResizeVolume(Command[Volume]):
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    size_bytes: int
    fence_seq: int = 0  # the copysets that the new size adds have applied this fence (R12)


def _size(command: ResizeVolume) -> str:
    return f"to {format_size(command.size_bytes)}"


@handles(ResizeVolume, VOLUME, fates.SIZES, "volume.resize", _size, guard=check_writer)
def resize_volume(state: MetaState, command: ResizeVolume) -> Volume:
    volume = state.need_plain_volume(command.name, command.volume_id, "resized")
    check_not_standby(volume, "resized")
    refuse_unfit_size(state, command.size_bytes, volume.sector_bytes)
    if command.size_bytes < volume.size_bytes:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' has {volume.size_bytes} bytes and cannot shrink to "
            f"{command.size_bytes}: data beyond the new end would be lost.",
            "Copy what you need into a smaller volume.",
        )
    if is_exact_size(command.size_bytes) and (holder := older_holder(volume)):
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is attached by {holder}, which may be too old for that size.",
            possible_size(command.size_bytes),
        )
    if command.fence_seq != volume.fence_seq and resize_needs_fence(
        state, volume, command.size_bytes
    ):
        raise PostponedError(0, f"The fence of volume '{volume.name}' has risen.")
    if command.size_bytes > volume.size_bytes:
        more_bytes = command.size_bytes - volume.size_bytes
        quotas.admit(state, quotas.growth(state, volume, more_bytes))
        state.postpone_if_busy(volume)
        volume = replace(volume, size_bytes=command.size_bytes, version=state.next_version())
        state.put_volume(volume)
        if export := state.exports.get(volume.volume_id):  # standby gateways report the size too
            state.put_export(replace(export, version=volume.version))
    return volume


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetVolumeQos(Command[Volume]):
    request_id: bytes
    name: str
    volume_id: int
    limits: QosLimits
    changed: tuple[str, ...]  # the fields of `limits` to set; the volume keeps its other limits


@handles(SetVolumeQos, VOLUME, fates.QOS, "volume.qos", lambda c: changes(c.limits, c.changed))
def set_qos(state: MetaState, command: SetVolumeQos) -> Volume:
    volume = state.need_plain_volume(command.name, command.volume_id, "given I/O limits")
    changes = {
        key: value for key, value in asdict(command.limits).items() if key in command.changed
    }
    # A limit that a maximum has overtaken since may be stated again, so that requests can repeat.
    new = {key: value for key, value in changes.items() if value != getattr(volume.qos, key)}
    refuse_invalid(complaint_about_excess(new, io_limits.maximums(state, volume)), EXCESS_REMEDY)
    limits = replace(volume.qos, **changes)
    if limits != volume.qos:
        volume = replace(volume, qos=limits, version=state.next_version())
        state.put_volume(volume)
    return volume


@since(LOG_0_2, "trash_at_ms")
@dataclass(frozen=True, slots=True)
class DeleteVolume(Command[Deleted]):
    request_id: bytes
    name: str
    volume_id: int
    force: bool
    trash_at_ms: int = 0  # not 0: the present time, and it goes to the trash if its pool has one


@handles(DeleteVolume, VOLUME, fates.TRASH, "volume.delete", lambda c: "forced" if c.force else "")
def delete_volume(state: MetaState, command: DeleteVolume) -> Deleted:
    volume = state.need_plain_volume(command.name, command.volume_id, "deleted as a volume")
    check_not_standby(volume, "deleted")
    if not command.force:
        _check_not_mirrored(volume)
        state.check_not_exported(volume)
        share = state.shares.get(volume.volume_id)
        if share is not None:
            _check_share_unused(volume, share)
        if share is None or volume.stray_attachment() is not None:
            _check_unused(state, volume)
    if move := state.transfers.moves.get(volume.volume_id):
        state.postpone_if_paused(volume)
        transfers.abandon(state, move, move.started_at_ms, "The volume was deleted.", "")
        volume = state.volumes[volume.volume_id]
    volume = mirrors.note_deleted(state, volume)
    if command.trash_at_ms and (seconds := state.pools[volume.pool_id].settings.trash_seconds):
        trashed = Trashed(command.trash_at_ms, command.trash_at_ms + 1000 * seconds)
        _move_to_trash(state, volume, trashed)
        return Deleted(volume.volume_id, trashed.expires_at_ms)
    remove_volume(state, volume)
    return Deleted(volume.volume_id)


def _move_to_trash(state: MetaState, volume: Volume, trashed: Trashed) -> None:
    """Ends every use, and fences the attachments (R12). The trash has the ways out."""
    if share := state.shares.get(volume.volume_id):
        trashed = replace(trashed, share=share.without_users())
    state.drop_share(volume.volume_id)
    state.drop_export(volume.volume_id)
    volume = replace(volume, publications=(), trashed=trashed, mirror=None)
    state.put_volume(without_attachments(replace(volume, version=state.next_version()), ()))


def _check_not_mirrored(volume: Volume) -> None:
    if volume.mirror is not None:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is in mirror '{volume.mirror.name}'.",
            command_text(
                "Take it out with `curve mirror disable {} --volume {}`; --force deletes it all "
                "the same.",
                volume.mirror.name,
                volume.name,
            ),
        )


def _check_unused(state: MetaState, volume: Volume) -> None:
    if volume.attachments or volume.publications:
        users = {a.holder for a in volume.attachments}
        users |= {f"published to node {p.node_id}" for p in volume.publications}
        holders = ", ".join(sorted(users))
        use = f"attached ({holders})" if volume.attachments else holders
        # A device first: it may be mounted.
        first = min(volume.attachments, key=lambda a: not a.node_id, default=None)
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{volume.name}' is {use}.",
            f"{freeing(state.nodes, volume, first)}; --force deletes it all the same.",
        )


def _check_share_unused(volume: Volume, share: Share) -> None:
    if directories := [d.name for d in share.directories if not d.deleting]:
        raise RefusedError(
            Reason.CONFLICT,
            f"Share '{volume.name}' has directories that are claims, such as '{directories[0]}'.",
            "Delete those claims first; --force deletes the share all the same.",
        )
    if share.clients:
        raise RefusedError(
            Reason.CONFLICT,
            f"Share '{volume.name}' is published to node {share.clients[0].node_id}.",
            "Stop the Pods that use it; --force deletes it all the same.",
        )


@dataclass(frozen=True, slots=True)
class ConfirmDeleted(Command[Done]):
    """Every copyset of the pool has the volume's fence at infinity."""

    volume_id: int
    request_id: bytes = b""


@handles(ConfirmDeleted, VOLUME_ID, fates.DELETIONS_READ, QUIET)
def confirm_deleted(state: MetaState, command: ConfirmDeleted) -> Done:
    deletion = state.deletions.get(command.volume_id)
    if deletion is None:
        return Done(changed=False)
    state.drop_deletion(deletion)
    state.next_version()
    state.changes.volumes.add(plain_id(command.volume_id))
    return Done(changed=True)
