"""The commands that order backups of snapshots and of the metadata, and take workers' results.

Part of the state machine (machine.py); must not know time, randomness, the network (R16). The state
keeps no list of backups, because the repository has that. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from metaserver.domain import schedules, transfers
from metaserver.domain import transfer_commands as cmd
from metaserver.domain.entities import (
    Done,
    Reason,
    RefusedError,
    Result,
    Schedule,
    Volume,
    check_intact,
    refuse_invalid,
)
from metaserver.domain.limits import check_remote
from metaserver.domain.snapshot_commands import UpdateSchedules
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import (
    Transfer,
    TransferChanged,
    TransferKind,
    TransferState,
)
from metaserver.domain.volume_snapshots import need_snapshot, remove_expired


def create_backup(state: MetaState, command: cmd.CreateBackup) -> Result:
    refuse_invalid(check_remote(command.remote))
    snapshot = need_snapshot(state, command.name, command.snapshot_id)
    check_intact(snapshot)
    for known in state.transfers.of(snapshot.volume_id):
        if known.kind is TransferKind.BACKUP and known.remote.url == command.remote.url:
            if known.remote.recipient != command.remote.recipient:
                raise RefusedError(
                    Reason.CONFLICT,
                    f"Task {known.transfer_id} backs up '{snapshot.name}' with other encryption.",
                    f"Give the same key, or run `curve task cancel {known.transfer_id}` first.",
                )
            remote = replace(command.remote, keep=known.remote.keep)
            wanted = replace(known, remote=remote, full=command.full)
            if known.is_active and wanted == known:
                return TransferChanged(known.transfer_id)
            return transfers.restart(state, wanted)
    new = transfers.new_backup(state, snapshot, command.remote, command.at_ms)
    state.put_transfer(replace(new, full=command.full))
    return TransferChanged(new.transfer_id)


def report_transfer(state: MetaState, command: cmd.ReportTransfer) -> Result:
    transfer = state.transfers.open.get(command.transfer_id)
    if transfer is None or not transfer.is_active or transfer.run != command.run:
        return Done(changed=False)
    transfer = replace(transfer, progress=command.progress)
    if not command.ended:
        state.put_transfer(transfer)
    elif command.progress.error:
        transfers.end(state, transfer, TransferState.FAILED, command.at_ms)
    else:
        transfers.end(state, transfer, TransferState.DONE, command.at_ms)
        _credit_schedule(state, transfer, command.at_ms)
    return Done(changed=True)


def _credit_schedule(state: MetaState, transfer: Transfer, at_ms: int) -> None:
    volume = state.volumes.get(transfer.volume_id)
    if transfer.kind is TransferKind.METADATA and state.metadata_schedule:
        state.metadata_schedule = replace(state.metadata_schedule, backed_up_at_ms=at_ms)
    elif volume and (schedule := volume.schedule(transfer.schedule)) and schedule.backup:
        schedule = replace(schedule, backed_up_at_ms=at_ms, backed_up_id=transfer.snapshot_id)
        schedules.store(state, volume, schedule)
        remove_expired(state, volume, schedule)


def update_schedules(state: MetaState, command: UpdateSchedules) -> Result:
    """An unfinished backup follows its schedule, so that it uses no outdated key or retention."""
    volume = schedules.update_schedules(state, command)
    assert isinstance(volume, Volume)
    for transfer in [each for each in state.transfers.of(volume.volume_id) if each.schedule]:
        schedule = volume.schedule(transfer.schedule)
        remote = transfers.remote_of(schedule) if schedule else None
        if remote is None:
            transfers.end(state, transfer, TransferState.CANCELLED, command.at_ms)
        elif remote != transfer.remote and not transfers.is_paused(state, remote):
            transfers.restart(state, replace(transfer, remote=remote))
    return volume


def schedule_metadata(state: MetaState, command: cmd.ScheduleMetadata) -> Result:
    """The first backup is due at once, so that a mistake shows at once."""
    known, wanted = state.metadata_schedule, None
    if command.schedule is not None:
        (wanted,) = schedules.merged([known] if known else [], [command.schedule], command.at_ms)
    if wanted == known:
        return Done(changed=False)
    for transfer in state.transfers.of(0):
        transfers.end(state, transfer, TransferState.CANCELLED, command.at_ms)
    state.metadata_schedule = wanted and replace(wanted, next_at_ms=command.at_ms)
    state.next_version()
    run_metadata_schedule(state, cmd.RunMetadataSchedule(command.at_ms))
    return Done(changed=True)


def run_metadata_schedule(state: MetaState, command: cmd.RunMetadataSchedule) -> Result:
    schedule = state.metadata_schedule
    if schedule is None or not schedules.is_due(schedule, command.at_ms):
        return Done(changed=False)
    state.metadata_schedule = schedules.advanced(schedule, command.at_ms)
    transfers.begin_scheduled(state, schedule, None, command.at_ms)
    return Done(changed=True)


def overdue(state: MetaState, now_ms: int) -> Iterator[tuple[str, Schedule]]:
    """The schedules that have finished no backup for two intervals, each with its volume's name.
    The name is empty for the metadata.
    """
    named = [("", state.metadata_schedule)] if state.metadata_schedule else []
    for volume in map(state.volumes.__getitem__, sorted(state.snapshots.scheduled)):
        named += [(volume.name, each) for each in volume.schedules if each.backup]
    for name, each in named:
        if now_ms > max(each.backed_up_at_ms, each.backups_since_ms) + 2000 * each.every_seconds:
            yield name, each
