"""The commands that take and delete snapshots of volumes (R15).

A snapshot is a volume record with `snapshot` set, so it has a fence, attachments, a map and a
deletion like any volume. Invariants: a volume has at most one pending snapshot; a pending snapshot
is either finished with its whole group or deleted; the ids of a failed attempt are never used
again; a snapshot is not deleted while a branch from it is unconfirmed.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import POLICY_MARK
from metaserver.domain import fates, mirrors, offers, policies, pool_moves, schedules, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.data_loss import inherited_loss
from metaserver.domain.event_texts import Text, joined, volume_name
from metaserver.domain.export_fencing import end_export
from metaserver.domain.fencing import without_attachments
from metaserver.domain.labels import labels_of_copy
from metaserver.domain.limits import check_labels, check_name
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, LOG_0_6, LOG_0_7, since
from metaserver.domain.old_formats import has_guards
from metaserver.domain.reach import remove_volume
from metaserver.domain.results import Done, PostponedError, Reason, RefusedError, refuse_invalid
from metaserver.domain.serials import cut_serial
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING, SNAPSHOT, SNAPSHOT_ID, VOLUME_ID, Touches
from metaserver.features.mirrors.records import SNAPSHOT_MARK, Mirror, MirrorRole
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.chains import (
    CHAIN_SNAPSHOTS_MAX,
    VOLUME_SNAPSHOTS_MAX,
    chain_of,
    layers_max,
)
from metaserver.features.snapshots.records import COPY_HOLDER, Schedule, Snapshot, SnapshotsTaken
from metaserver.features.transfers.records import Transfer, TransferState
from metaserver.features.volumes.commands.lifecycle import new_relative
from metaserver.features.volumes.records import (
    Deleted,
    Volume,
    VolumeContent,
    check_not_standby,
    facts_of,
    freeing,
)

GROUP_SIZE_MAX = 100
POLICY_GROUP_SIZE_MAX = 256  # a copyset cuts no more at once (kGroupVolumesMax)


# --- Taking -------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class NewSnapshot:
    volume_name: str  # either
    volume_id: int  # or
    name: str  # the part after "@"; a hidden snapshot needs none


def _policy_group_size_max(state: MetaState) -> int:
    """An older log must replay with the limit that its release had (R16)."""
    return POLICY_GROUP_SIZE_MAX if state.log_version >= LOG_0_6 else GROUP_SIZE_MAX


def volumes_of(state: MetaState, command: BeginSnapshots) -> list[Volume]:
    """The volumes that the command names. Raises RefusedError if it cannot be carried out."""
    is_policys = command.schedule.startswith(POLICY_MARK)
    most = _policy_group_size_max(state) if is_policys else GROUP_SIZE_MAX
    if not 1 <= len(command.snapshots) <= most:
        refuse_invalid(f"One request takes 1 to {most} snapshots, not {len(command.snapshots)}.")
    refuse_invalid(check_labels(command.labels))
    if command.token:
        mirrors.need_token(state, command.schedule.removeprefix(SNAPSHOT_MARK), command.token)
    volumes: dict[int, Volume] = {}
    for new in command.snapshots:
        if command.hidden:
            volume = state.need_volume(new.volume_name, new.volume_id)
        else:
            refuse_invalid(check_name(new.name, "snapshot"), "Write it like data@monday.")
            volume = state.need_plain_volume(new.volume_name, new.volume_id, "snapshotted")
            _check_name_free(state, f"{volume.name}@{new.name}")
        if not command.token:
            check_not_standby(volume, "snapshotted")
        if volume.volume_id in volumes:
            refuse_invalid(
                f"Volume '{volume.name}' is named twice.", "Take one snapshot of it at a time."
            )
        _check_room(state, volume, is_users=not (command.hidden or command.token))
        volumes[volume.volume_id] = volume
    if command.group:
        refuse_invalid(check_name(command.group, "group"))
        if state.snapshots.find(By.GROUP, command.group):
            raise RefusedError(
                Reason.EXISTS,
                f"There is a group of snapshots '{command.group}' already.",
                "Choose another name, or delete its snapshots first.",
            )
    return list(volumes.values())


def _check_name_free(state: MetaState, name: str) -> None:
    if state.find_volume(name, 0) is not None:
        raise RefusedError(
            Reason.EXISTS,
            f"There is a snapshot '{name}' already.",
            command_text("Choose another name, or run `curve snapshot delete {}` first.", name),
        )


def _check_room(state: MetaState, volume: Volume, *, is_users: bool) -> None:
    depth = state.lineage.depth(volume.volume_id)
    flatten = (
        command_text(", or run `curve volume flatten {}`", volume.name) if volume.source_id else ""
    )
    is_long = is_users and depth >= CHAIN_SNAPSHOTS_MAX
    if is_long and chain_of(state, volume).snapshots >= CHAIN_SNAPSHOTS_MAX:
        raise RefusedError(
            Reason.FULL,
            f"Volume '{volume.name}' is built on {CHAIN_SNAPSHOTS_MAX} snapshots, the most in one "
            "chain.",
            f"Delete some of its snapshots{flatten}.",
        )
    if depth >= layers_max(state):
        raise RefusedError(
            Reason.FULL,
            f"Volume '{volume.name}' is built on {depth} layers, the most in one "
            "chain. A deleted snapshot counts as long as clones share it.",
            f"Delete snapshots or clones, or add space for flattening its clones{flatten}.",
        )
    if len(state.snapshots.find(By.VOLUME_ID, volume.volume_id)) >= VOLUME_SNAPSHOTS_MAX:
        raise RefusedError(
            Reason.FULL,
            f"Volume '{volume.name}' has {VOLUME_SNAPSHOTS_MAX} snapshots, as many as it may.",
            "Delete some of them.",
        )


@since(LOG_0_3, "token")
@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class BeginSnapshots(Command[SnapshotsTaken]):
    """Gives ids and serials to snapshots that are to show one point in time (R15)."""

    attempt: int  # random and above 0; it is also the id of the hold
    at_ms: int
    snapshots: tuple[NewSnapshot, ...]
    labels: tuple[tuple[str, str], ...] = ()  # sorted
    group: str = ""
    schedule: str = ""
    hidden: bool = False
    request_id: bytes = b""
    token: int = 0  # of the mirror that `schedule` names


SNAPSHOTTED = Touches(
    names=("snapshots.volume_name",), ids=("snapshots.volume_id",), own_names=("group",)
)


@handles(BeginSnapshots, SNAPSHOTTED, fates.NAMES, QUIET, asked=True)
def begin_snapshots(state: MetaState, command: BeginSnapshots) -> SnapshotsTaken:
    if not command.attempt or state.snapshots.find(By.ATTEMPT, command.attempt):
        refuse_invalid("Each attempt to take snapshots needs an id of its own.")
    volumes = volumes_of(state, command)
    for volume in volumes:
        state.postpone_if_busy(volume)
    ids = []
    for volume, new in zip(volumes, command.snapshots, strict=True):
        snapshot = new_relative(state, volume, command.at_ms)
        ids.append(snapshot.volume_id)
        facts = Snapshot(
            volume.volume_id,
            serial=cut_serial(state, hidden=command.hidden),
            attempt=command.attempt,
            group=command.group or (f"group-{command.attempt:x}" if len(volumes) > 1 else ""),
            schedule=command.schedule,
            idle_epoch=volume.next_epoch if command.hidden and _is_idle(state, volume) else 0,
            token=command.token,
        )
        state.put_volume(
            replace(
                snapshot,
                name=f"{volume.name}@{f'.{snapshot.volume_id}' if command.hidden else new.name}",
                labels=labels_of_copy(state, volume, command.labels),
                snapshot=facts,
                hidden=command.hidden,
                copy_of=volume.copy_of,
                lost_at_ms=inherited_loss(state, volume),
            )
        )
    return SnapshotsTaken(tuple(ids))


def _is_idle(state: MetaState, volume: Volume) -> bool:
    """Whether the volume cannot change before its next attach, or before a move thaws it."""
    if state.is_paused(volume.volume_id):
        return pool_moves.is_frozen(state, volume)
    return not volume.attachments and volume.is_fenced and volume.volume_id not in state.shares


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class FinishSnapshots(Command[SnapshotsTaken]):
    """Every copyset has applied the cuts of the attempt. Only this command has the client's request
    id, because one request may need several attempts.
    """

    request_id: bytes
    attempt: int


def _taken(state: MetaState, command: FinishSnapshots) -> Text | None:
    taken = [state.volumes[each] for each in state.snapshots.find(By.ATTEMPT, command.attempt)]
    if not taken or taken[0].hidden or facts_of(taken[0]).token:
        return None
    schedule = facts_of(taken[0]).schedule
    if schedule.startswith(POLICY_MARK):
        return None
    reason = f"The schedule '{schedule}' was due." if schedule else ""
    return Text("snapshot.create", joined(*(each.name for each in taken)), reason=reason)


@handles(FinishSnapshots, NOTHING, fates.NAMES, _taken)
def finish_snapshots(state: MetaState, command: FinishSnapshots) -> SnapshotsTaken:
    pending = sorted(
        (state.volumes[i] for i in state.snapshots.find(By.ATTEMPT, command.attempt)),
        key=lambda snapshot: facts_of(snapshot).serial,
    )
    if not pending or not all(_can_finish(state, snapshot) for snapshot in pending):
        raise PostponedError(0, "The attempt to take the snapshots was given up.")
    for snapshot in pending:
        _finish(state, snapshot)
    if mirror := mirrors.mirror_of(state, pending[0]):
        _give_to(state, mirror, pending)
    return SnapshotsTaken(tuple(snapshot.volume_id for snapshot in pending))


def _can_finish(state: MetaState, snapshot: Volume) -> bool:
    """Not if its volume was deleted, a name was taken or its mirror has changed meanwhile."""
    facts = facts_of(snapshot)
    volume = state.find_volume("", facts.volume_id)
    is_taken = state.find_volume(snapshot.name, 0) or state.snapshots.find(By.GROUP, facts.group)
    mirror = mirrors.mirror_of(state, snapshot)
    return volume is not None and not is_taken and facts.token == (mirror.token if mirror else 0)


def _give_to(state: MetaState, mirror: Mirror, snapshots: list[Volume]) -> None:
    if mirror.role is MirrorRole.RESYNCING:
        mirrors.leave_to_users(state, (each.volume_id for each in snapshots))
        return
    round_id = snapshots[0].name.partition("@")[2].removeprefix(mirrors.SNAPSHOT_PREFIX)
    mirrors.adopt(state, mirror, round_id, snapshots[0].created_at_ms, snapshots)
    remove_spent(state, mirror.name)


def removable_spent(state: MetaState, mirror_name: str) -> Iterator[Volume]:
    """The mirror's snapshots that neither a round nor a user needs."""
    for old in mirrors.spent_snapshots(state, mirror_name):
        if not (_user_of(state, old) or state.is_busy(old.volume_id)):
            yield old


def remove_spent(state: MetaState, mirror_name: str) -> None:
    for old in removable_spent(state, mirror_name):
        _remove(state, old)


def _finish(state: MetaState, snapshot: Volume) -> None:
    facts = facts_of(snapshot)
    volume = state.volumes[facts.volume_id]
    # If the volume was formatted during the attempt, the cut may be from before or after that.
    content = volume.content if volume.content is snapshot.content else VolumeContent.UNKNOWN
    if has_guards(state) and (taker := volume.schedule(facts.schedule)) and taker.backup:
        facts = replace(facts, nonce=facts.attempt)
    share = state.shares.get(volume.volume_id, volume.mirror.share if volume.mirror else None)
    facts = replace(facts, attempt=0, token=0, share=_kept_of(share))
    state.put_volume(
        replace(snapshot, snapshot=facts, content=content, version=state.next_version())
    )
    state.lineage.cut(volume.volume_id, snapshot.volume_id)
    if volume.copy_of:  # only the snapshot of an image copy is needed
        _remove(state, volume)
    elif snapshot.hidden:
        pool_moves.offer_round(state, snapshot)
    elif (schedule := volume.schedule(facts.schedule)) and policies.is_in_force(state, schedule):
        schedules.store(state, volume, schedules.after_run(state, schedule, snapshot.created_at_ms))
        transfers.begin_scheduled(state, schedule, snapshot, snapshot.created_at_ms)
        remove_expired(state, volume, schedule)


def remove_expired(state: MetaState, volume: Volume, schedule: Schedule) -> None:
    for old in list(schedules.expired(state, volume, schedule)):
        if not (_user_of(state, old) or state.is_busy(old.volume_id)):
            _remove(state, old)


def _kept_of(share: Share | None) -> Share | None:
    """What describes the content of a share, without its server and its clients."""
    return share and Share(
        share.volume_id,
        port=0,
        for_directories=share.for_directories,
        version=share.version,
        directories=share.directories,
        next_directory_id=share.next_directory_id,
    )


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class AbortSnapshots(Command[Done]):
    """Deletes the snapshots of an attempt, unless it has finished."""

    attempt: int
    request_id: bytes = b""


@handles(AbortSnapshots, NOTHING, fates.DELETIONS_READ, QUIET)
def abort_snapshots(state: MetaState, command: AbortSnapshots) -> Done:
    ids = sorted(state.snapshots.find(By.ATTEMPT, command.attempt))
    for snapshot_id in ids:
        remove_volume(state, state.volumes[snapshot_id])
    return Done(changed=bool(ids))


# --- Deleting -----------------------------------------------------------------------------------


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeleteSnapshot(Command[Deleted]):
    request_id: bytes
    name: str  # either
    snapshot_id: int  # or
    force: bool


@handles(DeleteSnapshot, SNAPSHOT, fates.TRASH, "snapshot.delete")
def delete_snapshot(state: MetaState, command: DeleteSnapshot) -> Deleted:
    snapshot = need_snapshot(state, command.name, command.snapshot_id)
    mirrors.check_not_needed(state, snapshot)
    for transfer in _own_transfers(state, snapshot):
        if transfer.move:
            raise RefusedError(
                Reason.CONFLICT,
                f"The move of '{transfer.name}' needs snapshot '{snapshot.name}' at present.",
                command_text(
                    "Try again later, or run `curve task cancel {}`.", transfer.transfer_id
                ),
            )
        if transfer.base_id and state.lineage.child_count(transfer.base_id):
            raise RefusedError(
                Reason.CONFLICT,
                f"Volume '{transfer.name}' is still being copied from snapshot '{snapshot.name}'.",
                "Wait for the copy (`curve task list`), or delete that volume for good.",
            )
    if not command.force and (user := _user_of(state, snapshot)):
        raise RefusedError(
            Reason.CONFLICT,
            f"Snapshot '{snapshot.name}' is {user[0]}.",
            f"{user[1]}; --force deletes it all the same.",
        )
    state.postpone_if_busy(snapshot)
    _remove(state, snapshot)
    return Deleted(snapshot.volume_id)


def _own_transfers(state: MetaState, snapshot: Volume) -> list[Transfer]:
    foreign = {each.transfer_id for each in offers.foreign_loads(state, snapshot)}
    return [t for t in state.transfers.of(snapshot.volume_id) if t.transfer_id not in foreign]


def _user_of(state: MetaState, snapshot: Volume) -> tuple[str, str] | None:
    """How the snapshot is in use and how to end that, or None. Copiers and mirrors do not count."""
    for transfer in _own_transfers(state, snapshot):
        if transfer.is_active or transfer.base_id or transfer.move:
            remedy = command_text(
                "Wait for it, or run `curve task cancel {}`", transfer.transfer_id
            )
            return f"being read by {transfer.holder}", remedy
    if snapshot.publications:
        return f"published to node {snapshot.publications[0].node_id}", freeing(
            state.nodes, snapshot
        )
    if snapshot.volume_id in state.exports:
        remedy = command_text("End the export with `curve gateway unexport {}`", snapshot.name)
        return "exported on NVMe/TCP gateways", remedy
    ignored = {COPY_HOLDER, *(each.holder for each in offers.foreign_loads(state, snapshot))}
    move = state.transfers.moves.get(facts_of(snapshot).volume_id)
    if move and state.log_version >= LOG_0_7:  # its worker only measures this one, or has died
        ignored.add(move.holder)
    for attachment in snapshot.attachments:
        if attachment.holder not in ignored and not mirrors.is_worker(attachment.holder):
            return f"attached by {attachment.holder}", freeing(state.nodes, snapshot, attachment)
    return None


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DiscardHidden(Command[Done]):
    """Deletes a hidden snapshot or volume, unless a branch from it is under way."""

    volume_id: int
    request_id: bytes = b""


@handles(DiscardHidden, VOLUME_ID, fates.DELETIONS_READ, QUIET)
def discard_hidden(state: MetaState, command: DiscardHidden) -> Done:
    is_used = state.is_busy(command.volume_id) or state.transfers.of(command.volume_id)
    if command.volume_id not in state.snapshots.hidden or is_used:
        return Done(changed=False)
    _remove(state, state.volumes[command.volume_id])
    return Done(changed=True)


def _remove(state: MetaState, volume: Volume) -> None:
    """The image copies of a deleted snapshot are left to the leader, which discards them."""
    if loads := offers.foreign_loads(state, volume):
        _hide(state, volume.volume_id, {each.holder for each in loads})
    else:
        remove_volume(state, volume)
    for transfer in state.transfers.of(volume.volume_id):
        if not transfer.base_id:  # the leader ends a load, once its readers are fenced
            ended_at_ms = transfer.ended_at_ms or transfer.started_at_ms
            transfers.end(state, transfer, TransferState.CANCELLED, ended_at_ms)
    original = state.volumes.get(volume.copy_of)
    if original is not None and volume.snapshot is None:  # the copier may have died
        others = tuple(a for a in original.attachments if a.holder != COPY_HOLDER)
        original = replace(original, version=state.next_version())
        state.put_volume(without_attachments(original, others))


def _hide(state: MetaState, snapshot_id: int, readers: set[str]) -> None:
    """Deletes a snapshot for all but these readers. The leader discards it after their tasks."""
    if snapshot_id in state.exports:
        end_export(state, snapshot_id)
    snapshot = state.volumes[snapshot_id]
    hidden = replace(
        snapshot,
        name=f"{snapshot.name.partition('@')[0]}@.{snapshot_id}",
        hidden=True,
        snapshot=replace(facts_of(snapshot), offers=(), group="", schedule=""),
        publications=(),
        version=state.next_version(),
    )
    staying = tuple(each for each in hidden.attachments if each.holder in readers)
    state.put_volume(without_attachments(hidden, staying))


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class MarkSnapshotDamaged(Command[Done]):
    """A forced reconfiguration has lost its cut in some copyset."""

    snapshot_id: int
    request_id: bytes = b""


def _damaged(state: MetaState, command: MarkSnapshotDamaged) -> Text:
    reason = "A forced reconfiguration lost a part of it."
    return Text("snapshot.damaged", volume_name(state, command.snapshot_id), reason=reason)


@handles(MarkSnapshotDamaged, SNAPSHOT_ID, fates.LAYERS_READ, _damaged)
def mark_damaged(state: MetaState, command: MarkSnapshotDamaged) -> Done:
    """Its readers are fenced, because they would get zeros for the lost part."""
    snapshot = state.find_volume("", command.snapshot_id)
    if snapshot is None or snapshot.snapshot is None or snapshot.snapshot.damaged:
        return Done(changed=False)
    if snapshot.volume_id in state.exports:
        end_export(state, snapshot.volume_id)
    snapshot = replace(
        state.volumes[snapshot.volume_id],
        snapshot=replace(snapshot.snapshot, damaged=True),
        publications=(),
        version=state.next_version(),
    )
    state.put_volume(without_attachments(snapshot, ()))
    return Done(changed=True)


# --- Finding ------------------------------------------------------------------------------------


def need_snapshot(state: MetaState, name: str, snapshot_id: int) -> Volume:
    """Raises RefusedError unless it is a snapshot that users see."""
    if name and "@" not in name:
        refuse_invalid(
            f"'{name}' is not the name of a snapshot.", f"Write VOLUME@NAME, like {name}@monday."
        )
    snapshot = state.find_volume(name, snapshot_id)
    if snapshot is None or not snapshot.is_listed_snapshot:
        called = f"snapshot '{name}'" if name else f"snapshot with the id {snapshot_id}"
        raise RefusedError(Reason.NOT_FOUND, f"There is no {called}.", "See: curve snapshot list")
    return snapshot
