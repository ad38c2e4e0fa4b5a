"""The commands that take the results of workers, and that cancel, retry and abandon tasks."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from curve_py.base.command_text import command_text
from curve_py.base.types import ENCRYPTED_LABEL, POLICY_MARK
from curve_py.errors import ErrorKind
from metaserver.domain import fates, schedules, transfers
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text
from metaserver.domain.log_version import LOG_0_2, LOG_0_4, LOG_0_7, since
from metaserver.domain.reach import remove_volume
from metaserver.domain.results import Done, Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TASK
from metaserver.features.snapshots.commands.snapshots import remove_expired
from metaserver.features.transfers.records import (
    Progress,
    Transfer,
    TransferChanged,
    TransferKind,
    TransferState,
)
from metaserver.features.volumes.records import LastBackup


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ReportTransfer(Command[Done]):
    """Saves how far a run has come. With `ended`, it is done, or has failed if it has an error."""

    at_ms: int
    transfer_id: int
    run: int
    progress: Progress
    ended: bool = False
    request_id: bytes = b""


def _task(action: str, state: MetaState, transfer_id: int, reason: str = "") -> Text:
    task = state.transfers.open.get(transfer_id)
    return Text(action, task.name, task.holder, reason) if task else Text(action, f"#{transfer_id}")


def _reported(state: MetaState, command: ReportTransfer) -> Text | None:
    error = command.progress.error
    task = state.transfers.open.get(command.transfer_id)
    if task and task.schedule.startswith(POLICY_MARK) and not error:
        return None
    action = "task.fail" if error else "task.finish"
    return _task(action, state, command.transfer_id, error) if command.ended else None


@handles(ReportTransfer, TASK, fates.TASKS, _reported)
def report_transfer(state: MetaState, command: ReportTransfer) -> Done:
    transfer = state.transfers.open.get(command.transfer_id)
    if transfer is None or not transfer.is_active or transfer.run != command.run:
        return Done(changed=False)
    if transfer.move and (transfer.has_switched or not command.progress.error):
        return Done(changed=False)  # only the leader finishes a move
    transfer = replace(transfer, progress=command.progress)
    if not command.ended:
        state.put_transfer(transfer)
    elif command.progress.error:
        transfers.end(state, transfer, TransferState.FAILED, command.at_ms)
    else:
        transfers.end(state, transfer, TransferState.DONE, command.at_ms)
        _note_backup(state, transfer, command.at_ms)
        _credit_schedule(state, transfer, command.at_ms)
    if command.ended and transfer.verify:
        _note_verdict(state, transfer)
    return Done(changed=True)


def _note_backup(state: MetaState, transfer: Transfer, at_ms: int) -> None:
    if transfer.kind is not TransferKind.BACKUP or state.log_version < LOG_0_4:
        return
    volume, snapshot = map(state.volumes.get, (transfer.volume_id, transfer.snapshot_id))
    if volume and snapshot:
        new = LastBackup(snapshot.created_at_ms, transfer.progress.backup)
        known_at_ms = volume.last_backup.taken_at_ms if volume.last_backup else 0
        # A time in the future stems from a wrong clock.
        if not new.taken_at_ms < known_at_ms <= at_ms:
            state.put_volume(replace(volume, last_backup=new))


def _note_verdict(state: MetaState, transfer: Transfer) -> None:
    volume, progress = state.volumes.get(transfer.volume_id), transfer.progress
    if volume is None or (schedule := volume.schedule(transfer.schedule)) is None:
        return
    if progress.verdict == "intact":
        schedule = replace(schedule, verified_at_ms=transfer.started_at_ms, verify_failure="")
    elif progress.verdict or not progress.error:
        failure = progress.error or "The worker is too old to verify backups. Upgrade it."
        schedule = replace(schedule, verify_failure=failure)
    schedules.store(state, volume, schedule)


def _credit_schedule(state: MetaState, transfer: Transfer, at_ms: int) -> None:
    volume = state.volumes.get(transfer.volume_id)
    if transfer.kind is TransferKind.METADATA and state.metadata_schedule:
        state.metadata_schedule = replace(state.metadata_schedule, backed_up_at_ms=at_ms)
    elif volume and (schedule := volume.schedule(transfer.schedule)) and schedule.backup:
        schedule = replace(schedule, backed_up_at_ms=at_ms, backed_up_id=transfer.snapshot_id)
        schedules.store(state, volume, schedule)
        remove_expired(state, volume, schedule)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CancelTransfer(Command[TransferChanged]):
    request_id: bytes
    at_ms: int
    transfer_id: int
    readers_fenced: bool = False  # of a load: the deletions above its base are applied (R17)


@handles(CancelTransfer, TASK, fates.TASKS, lambda s, c: _task("task.cancel", s, c.transfer_id))
def cancel_transfer(state: MetaState, command: CancelTransfer) -> TransferChanged:
    transfer = need_open(state, command.transfer_id)
    if transfer.kind is TransferKind.MIRROR:
        raise RefusedError(
            Reason.CONFLICT,
            f"Task {transfer.transfer_id} runs mirror '{transfer.name}'.",
            command_text("End it with `curve mirror disable {}`.", transfer.name),
        )
    if transfer.has_switched:
        raise RefusedError(
            Reason.CONFLICT,
            f"Volume '{transfer.name}' is in its new pool already.",
            command_text(
                "Wait for the task, and move it back: curve task wait {}", transfer.transfer_id
            ),
        )
    if transfer.move:  # a reason stays only if the cluster cancels it
        transfer = replace(transfer, progress=replace(transfer.progress, error="", remedy=""))
    is_unread = command.readers_fenced and not state.lineage.child_count(transfer.base_id)
    if transfer.base_id and not is_unread:
        if state.log_version >= LOG_0_7 and is_disposable(state, transfer):
            # The leader cancels the task once this deletion is applied (R17).
            remove_volume(state, state.volumes[transfer.volume_id])
            return TransferChanged(transfer.transfer_id)
        raise RefusedError(
            Reason.CONFLICT,
            f"Task {transfer.transfer_id} loads volume '{transfer.name}', which would lack data.",
            "Delete the volume, with its snapshots and clones. That ends the task."
            + (" A volume in the trash must be purged." if state.trash else ""),
        )
    transfers.end(state, transfer, TransferState.CANCELLED, command.at_ms)
    return TransferChanged(transfer.transfer_id)


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class AbandonTransfer(Command[Done]):
    """Ends a flattening or a load that lacks space. A load ends only if it is disposable."""

    at_ms: int
    transfer_id: int
    cause: str
    remedy: str
    request_id: bytes = b""


@handles(
    AbandonTransfer, TASK, fates.TASKS, lambda s, c: _task("task.fail", s, c.transfer_id, c.cause)
)
def abandon_transfer(state: MetaState, command: AbandonTransfer) -> Done:
    transfer = state.transfers.open.get(command.transfer_id)
    if transfer is None:
        return Done(changed=False)
    why = replace(
        transfer.progress,
        error=command.cause,
        error_kind=ErrorKind.NO_SPACE.value,
        remedy=command.remedy,
    )
    if transfer.kind is TransferKind.FLATTEN:
        how = TransferState.CANCELLED
    elif is_disposable(state, transfer):
        how = TransferState.FAILED  # the leader cancels it once the deletion is applied (R17)
        remove_volume(state, state.volumes[transfer.volume_id])
    else:
        return Done(changed=False)
    transfers.end(state, replace(transfer, progress=why), how, command.at_ms)
    return Done(changed=True)


def is_disposable(state: MetaState, load: Transfer) -> bool:
    """Whether deleting a loading volume loses nothing, because nobody has used it or built on it,
    and because its source still has all of its data.
    """
    volume = state.volumes.get(load.volume_id)
    if load.kind is not TransferKind.LOAD or volume is None or not volume.is_plain:
        return False
    if not load.is_active and load.progress.error_kind != ErrorKind.NO_SPACE:
        return False  # its source may be gone
    is_used = volume.was_active or volume.attachments or volume.publications or volume.mirror
    is_served = volume.volume_id in state.shares or volume.volume_id in state.exports
    has_owner = any(label != ENCRYPTED_LABEL for label in volume.labels)  # such as a claim
    if is_used or is_served or has_owner or state.is_busy(volume.volume_id):
        return False
    readers = [layer.layer_id for layer in state.lineage.children(load.base_id)]
    # A hidden snapshot goes with its load, and may have data that its volume has since overwritten.
    return readers == [volume.volume_id] and load.snapshot_id not in state.snapshots.hidden


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RetryTransfer(Command[TransferChanged]):
    request_id: bytes
    transfer_id: int
    secrets: str = field(repr=False)


@handles(RetryTransfer, TASK, fates.TASKS, lambda s, c: _task("task.retry", s, c.transfer_id))
def retry_transfer(state: MetaState, command: RetryTransfer) -> TransferChanged:
    transfer = need_open(state, command.transfer_id)
    if transfer.is_local:
        raise RefusedError(
            Reason.CONFLICT,
            f"Only the machine that began task {transfer.transfer_id} can read its source.",
            "Repeat `curve volume import` there.",
        )
    if transfers.is_paused(state, transfer.remote):
        raise transfers.paused_refusal(transfer.remote)
    remote = replace(transfer.remote, secrets=command.secrets)
    return transfers.restart(state, replace(transfer, remote=remote))


def need_open(state: MetaState, transfer_id: int) -> Transfer:
    if transfer_id not in state.transfers.open:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"There is no unfinished task with the id {transfer_id}.",
            command_text("See how it has ended: curve task show {}", transfer_id)
            if transfer_id in state.transfers.ended
            else "See: curve task list",
        )
    return state.transfers.open[transfer_id]
