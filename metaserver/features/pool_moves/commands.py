"""The commands that move a volume to another pool (R27, docs/decisions/0042-moves.md).

Invariants: at most one pool admits the volume's clients. The old pool has all data until the
switch, which needs a copy of a snapshot that was cut behind the fence. The new pool admits no
client before the old one has deleted the volume. Only the worker that has the target attached can
say that something is copied.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from metaserver.domain import fates, pool_moves, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, joined
from metaserver.domain.log_version import LOG_0_6, LOG_0_7, since
from metaserver.domain.pool_moves import move_of, put_move
from metaserver.domain.reach import count_for_new_volume, deletion_of, remove_volume
from metaserver.domain.results import Done, PostponedError, Reason, RefusedError
from metaserver.domain.serials import cut_serial
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TASK, Touches
from metaserver.features.attachments.records import NO_EPOCHS
from metaserver.features.clones.commands.clones import is_current_base
from metaserver.features.pool_moves.obstacles import check_movable, check_switchable
from metaserver.features.pools.records import Pool
from metaserver.features.snapshots.records import Snapshot
from metaserver.features.transfers.records import (
    NO_PROGRESS,
    PoolMove,
    PoolMoveStep,
    Remote,
    Transfer,
    TransferKind,
    TransferState,
)
from metaserver.features.volumes.commands.lifecycle import take_volume_id
from metaserver.features.volumes.records import MOVES_MAX, Volume, data_id, facts_of, plain_id

POOL_MOVES_MAX = 256  # at once, also those that wait for a worker
COPIED = Touches(ids=("snapshot_id",), task="transfer_id")
MOVED = Touches(names=("name",), ids=("volume_id",), pool="pool_name")

# --- Beginning ------------------------------------------------------------------------------------


@since(LOG_0_7, "accepted_risks")
@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class MoveVolume(Command[Volume]):
    """If the volume is on its way to the pool, this only records the risks."""

    request_id: bytes
    at_ms: int
    name: str  # either
    volume_id: int  # or
    pool_name: str
    accepted_risks: tuple[str, ...] = ()


def _destination(command: MoveVolume) -> str:
    return joined(f"to pool {command.pool_name}", *command.accepted_risks)


@handles(MoveVolume, MOVED, fates.TASKS, "volume.move", _destination)
def move_volume(state: MetaState, command: MoveVolume) -> Volume:
    volume = state.need_visible_volume(command.name, command.volume_id)
    if volume.snapshot is not None:
        raise RefusedError(
            Reason.INVALID,
            f"'{volume.name}' is a snapshot, which moves only with its volume.",
            "Move the volume, or clone the snapshot with --pool.",
        )
    pool = state.pool_of_name(command.pool_name)
    if pool is None:
        message = f"There is no pool '{command.pool_name}'."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve pool list")
    if known := state.transfers.moves.get(volume.volume_id):
        if move_of(known).pool_name != pool.name:
            raise RefusedError(
                Reason.CONFLICT,
                f"Volume '{volume.name}' is moving to pool '{move_of(known).pool_name}'.",
                command_text("Wait for that, or run `curve task cancel {}`.", known.transfer_id),
            )
        if not known.is_active:
            transfers.restart(state, known)
    elif pool.pool_id != volume.pool_id:
        check_movable(state, volume, pool)
        _check_counts(state, volume)
        state.postpone_if_busy(volume)
        _begin(state, volume, pool, command.at_ms)
    if command.accepted_risks and (transfer := state.transfers.moves.get(volume.volume_id)):
        put_move(state, transfer, replace(move_of(transfer), accepted_risks=command.accepted_risks))
    return state.volumes[volume.volume_id]


def _check_counts(state: MetaState, volume: Volume) -> None:
    if len(state.transfers.moves) >= POOL_MOVES_MAX:
        raise RefusedError(
            Reason.FULL,
            f"{POOL_MOVES_MAX} volumes are being moved, which is the most at once.",
            "Wait for some of them. See: curve task list",
        )
    if volume.last_move >= MOVES_MAX:
        raise RefusedError(
            Reason.FULL,
            f"Volume '{volume.name}' has begun {MOVES_MAX} moves, as many as it may.",
            command_text("Copy it instead: curve volume clone {} NAME --pool POOL", volume.name),
        )


def _begin(state: MetaState, volume: Volume, pool: Pool, at_ms: int) -> None:
    number, transfer_id = volume.last_move + 1, state.next_version()
    target = Volume(
        volume_id=data_id(volume.volume_id, number),
        name=f".move-{transfer_id}",
        pool_id=pool.pool_id,
        size_bytes=volume.size_bytes,
        stripe_unit_bytes=volume.stripe_unit_bytes,
        stripe_count=volume.stripe_count,
        placement_id=volume.volume_id,
        created_at_ms=at_ms,
        version=transfer_id,
        next_epoch=volume.next_epoch,  # above those of a worker from before a restore
        fence=NO_EPOCHS,
        fence_seq=0,
        fenced_seq=0,
        attachments=(),
        region_chunks=volume.region_chunks,
        copyset_count=count_for_new_volume(pool),
        hidden=True,
        sector_bytes=volume.sector_bytes,
    )
    state.put_volume(target)
    state.put_volume(replace(volume, moves_tried=number, version=transfer_id))
    remote = Remote(f"pool {pool.name}")
    transfer = Transfer(
        transfer_id, TransferKind.MOVE, volume.name, remote, at_ms, volume.volume_id
    )
    empty_id = 0
    if state.log_version >= LOG_0_7:
        # The stores pack sparse blocks only in a layer with a parent or a child (decision 0030).
        empty_id = data_id(take_volume_id(state, pool.pool_id), number)
        _add_snapshot(state, target, empty_id, target.size_bytes, cut_serial(state, hidden=True))
    put_move(state, transfer, PoolMove(pool.name, target.volume_id, empty_id=empty_id))


def _add_snapshot(
    state: MetaState, target: Volume, stored_id: int, size_bytes: int, serial: int
) -> None:
    """Its cut needs no hold, because the worker gets no work until the cut is confirmed."""
    snapshot = replace(
        target,
        volume_id=stored_id,
        name=f"{target.name}@.{plain_id(stored_id)}",
        size_bytes=size_bytes,
        version=serial,
        fence=NO_EPOCHS,
        fence_seq=0,
        fenced_seq=0,
        attachments=(),
        snapshot=Snapshot(target.volume_id, serial),
    )
    state.put_volume(snapshot)
    state.lineage.cut(target.volume_id, stored_id)


def _at(state: MetaState, transfer_id: int, *steps: PoolMoveStep) -> Transfer:
    """The move, if it is at one of these steps. Raises RefusedError for a late command."""
    transfer = state.transfers.open.get(transfer_id)
    if not (transfer and transfer.is_active and transfer.move and transfer.move.step in steps):
        raise RefusedError(Reason.FENCED, f"Task {transfer_id} has gone on or ended meanwhile.")
    return transfer


# --- Copying --------------------------------------------------------------------------------------

_BEFORE_SWITCH = PoolMoveStep.COPYING, PoolMoveStep.FROZEN


@since(LOG_0_7, "size_bytes")
@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class ReportCopy(Command[Done]):
    """The target equals the snapshot below this offset."""

    transfer_id: int
    attachment_id: int  # of the target, under which the worker has written
    snapshot_id: int
    offset_bytes: int
    copied_bytes: int  # since the last report
    request_id: bytes = b""
    size_bytes: int = 0  # of the whole move; 0: not known


@handles(ReportCopy, COPIED, fates.TASKS, QUIET)
def report_copy(state: MetaState, command: ReportCopy) -> Done:
    transfer = _at(state, command.transfer_id, *_BEFORE_SWITCH)
    move = move_of(transfer)
    target = state.volumes[move.target_id]
    if target.attachment(command.attachment_id) is None:
        raise RefusedError(Reason.FENCED, f"Another worker has task {command.transfer_id}.")
    if not 0 != command.snapshot_id == transfer.snapshot_id:
        return Done(changed=False)
    snapshot = state.volumes[transfer.snapshot_id]
    offset_bytes = min(command.offset_bytes, snapshot.size_bytes)
    has_advanced, copied_bytes = offset_bytes > move.offset_bytes, move.copied_bytes
    if has_advanced:
        copied_bytes += command.copied_bytes
    if command.size_bytes:  # the task shows it without a worker, and after its end
        size_bytes = max(command.size_bytes, copied_bytes)
        progress = replace(transfer.progress, size_bytes=size_bytes, done_bytes=copied_bytes)
        transfer = put_move(state, replace(transfer, progress=progress), move)
    if not has_advanced:
        return Done(changed=bool(command.size_bytes))
    move = replace(move, offset_bytes=offset_bytes, copied_bytes=copied_bytes)
    transfer = put_move(state, transfer, move)
    if offset_bytes == snapshot.size_bytes and snapshot.hidden:
        _end_copy(state, transfer)
    elif offset_bytes == snapshot.size_bytes:
        twin_id = pool_moves.twin_id(move, snapshot.volume_id)
        _add_snapshot(state, target, twin_id, snapshot.size_bytes, cut_serial(state))
    return Done(changed=True)


def _end_copy(state: MetaState, transfer: Transfer) -> None:
    move = replace(move_of(transfer), copied_id=transfer.snapshot_id, offset_bytes=0)
    put_move(state, replace(transfer, snapshot_id=0), move)


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class AdvancePoolMove(Command[Done]):
    """Goes on to the next snapshot that users see, if there is one."""

    transfer_id: int
    cut_id: int = 0  # every copyset has applied the cut of this snapshot's twin
    request_id: bytes = b""


@handles(AdvancePoolMove, TASK, fates.LAYERS_READ, QUIET)
def advance_pool_move(state: MetaState, command: AdvancePoolMove) -> Done:
    transfer = _at(state, command.transfer_id, *_BEFORE_SWITCH)
    if command.cut_id != transfer.snapshot_id:
        return Done(changed=False)
    if command.cut_id:
        transfers.release_snapshots(state, transfer)
        _end_copy(state, transfer)
    if snapshot := pool_moves.next_to_copy(state, transfer):
        pool_moves.begin_copy(state, state.transfers.open[transfer.transfer_id], snapshot)
    return Done(changed=True)


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class LimitMovingVolume(Command[Done]):
    """Slows down the writes of a volume whose copy does not catch up."""

    transfer_id: int
    write_bandwidth: int  # 0: no limit
    request_id: bytes = b""


@handles(LimitMovingVolume, TASK, fates.TASKS, QUIET)
def limit_moving_volume(state: MetaState, command: LimitMovingVolume) -> Done:
    transfer = _at(state, command.transfer_id, *_BEFORE_SWITCH)
    put_move(state, transfer, replace(move_of(transfer), write_bandwidth=command.write_bandwidth))
    pool_moves.renew_maps(state, transfer.volume_id)
    return Done(changed=True)


# --- Switching ------------------------------------------------------------------------------------


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class FreezeVolume(Command[Done]):
    """Fences the volume's clients, which wait for their next map instead of failing."""

    transfer_id: int
    attachment_ids: tuple[int, ...]  # whose clients have confirmed a map that says `moving`
    request_id: bytes = b""


@handles(FreezeVolume, TASK, fates.ACCESS_ENDED, QUIET)
def freeze_volume(state: MetaState, command: FreezeVolume) -> Done:
    transfer = _at(state, command.transfer_id, PoolMoveStep.COPYING)
    check_switchable(state, transfer)
    volume = state.volumes[transfer.volume_id]
    if any(each.attachment_id not in command.attachment_ids for each in volume.attachments):
        return Done(changed=False)
    state.put_volume(pool_moves.shut(volume, volume.next_epoch))
    put_move(state, transfer, replace(move_of(transfer), step=PoolMoveStep.FROZEN))
    return Done(changed=True)


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class ThawVolume(Command[Done]):
    """Gives up one attempt to switch. The clients go on in the old pool."""

    transfer_id: int
    request_id: bytes = b""


@handles(ThawVolume, TASK, fates.ACCESS_ENDED, QUIET)
def thaw_volume(state: MetaState, command: ThawVolume) -> Done:
    pool_moves.thaw(state, _at(state, command.transfer_id, PoolMoveStep.FROZEN))
    return Done(changed=True)


def is_copied_whole(state: MetaState, transfer: Transfer) -> bool:
    """Whether the target has all snapshots, and all that a client has ever written."""
    last = state.volumes.get(move_of(transfer).copied_id)
    return (
        last is not None
        and is_current_base(state, last)
        and not (transfer.snapshot_id or pool_moves.next_to_copy(state, transfer))
    )


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class SwitchPool(Command[Done]):
    """Makes the target the volume, and deletes the old data. This cannot be taken back."""

    transfer_id: int
    request_id: bytes = b""


@handles(SwitchPool, TASK, fates.LAYERS_READ, QUIET)
def switch_pool(state: MetaState, command: SwitchPool) -> Done:
    transfer = _at(state, command.transfer_id, PoolMoveStep.FROZEN)
    check_switchable(state, transfer)
    volume, move = state.volumes[transfer.volume_id], move_of(transfer)
    if not (pool_moves.is_frozen(state, volume) and is_copied_whole(state, transfer)):
        raise PostponedError(0, f"Volume '{volume.name}' has changed since its last copy.")
    transfers.release_snapshots(state, transfer)
    snapshots = pool_moves.snapshots_of(state, volume.volume_id)
    twin_ids = {each.volume_id: pool_moves.twin_id(move, each.volume_id) for each in snapshots}
    for twin in pool_moves.twins_of(state, move):
        if twin.volume_id not in twin_ids.values():
            remove_volume(state, twin)
    state.lineage.exchange({volume.volume_id: move.target_id, **twin_ids})
    state.put_deletion(deletion_of(state, volume))
    target = state.volumes[move.target_id]
    _take_place(state, pool_moves.shut(volume, max(volume.next_epoch, target.next_epoch)), target)
    for snapshot in snapshots:
        twin = state.volumes[twin_ids[snapshot.volume_id]]
        state.put_deletion(replace(deletion_of(state, snapshot), after=(volume.data_id,)))
        facts = replace(facts_of(snapshot), serial=facts_of(twin).serial)
        _take_place(state, replace(snapshot, snapshot=facts), twin)
    move = replace(
        move, step=PoolMoveStep.SWITCHED, copied_id=0, empty_id=0, left_id=volume.data_id
    )
    put_move(state, transfer, move)
    return Done(changed=True)


def _take_place(state: MetaState, record: Volume, hidden: Volume) -> None:
    """The hidden record's id names the old layer by now, so dropping it releases that."""
    state.drop_volume(hidden)
    state.put_volume(replace(record.moved_to(hidden), version=state.next_version()))


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class FinishPoolMove(Command[Done]):
    """Every copyset that the volume reached in the old pool has deleted it."""

    at_ms: int
    transfer_id: int
    request_id: bytes = b""


def _event(action: str, state: MetaState, transfer_id: int, reason: str = "") -> Text | None:
    task = state.transfers.open.get(transfer_id)
    return Text(action, task.name, task.holder, reason) if task else None


@handles(
    FinishPoolMove, TASK, fates.LAYERS_READ, lambda s, c: _event("task.finish", s, c.transfer_id)
)
def finish_pool_move(state: MetaState, command: FinishPoolMove) -> Done:
    transfer = _at(state, command.transfer_id, PoolMoveStep.SWITCHED)
    copied_bytes = move_of(transfer).copied_bytes
    progress = replace(NO_PROGRESS, size_bytes=copied_bytes, done_bytes=copied_bytes)
    transfers.end(state, replace(transfer, progress=progress), TransferState.DONE, command.at_ms)
    return Done(changed=True)


@since(LOG_0_6)
@dataclass(frozen=True, slots=True)
class AbandonPoolMove(Command[Done]):
    """Cancels a move that would harm the volume's users, or that cannot succeed."""

    at_ms: int
    transfer_id: int
    cause: str
    remedy: str
    request_id: bytes = b""


@handles(
    AbandonPoolMove,
    TASK,
    fates.TASKS,
    lambda s, c: _event("task.cancel", s, c.transfer_id, c.cause),
)
def abandon_pool_move(state: MetaState, command: AbandonPoolMove) -> Done:
    transfer = state.transfers.open.get(command.transfer_id)
    if transfer is None or transfer.move is None or transfer.has_switched:
        return Done(changed=False)
    transfers.abandon(state, transfer, command.at_ms, command.cause, command.remedy)
    return Done(changed=True)
