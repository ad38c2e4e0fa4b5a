"""The commands that order backups of snapshots and of the metadata.

The state keeps no list of backups, because the repository has that.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from metaserver.domain import fates, schedules, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, schedule_text
from metaserver.domain.limits import check_remote
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.repositories import check_pools, check_senders
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING, SNAPSHOT
from metaserver.features.snapshots.commands.snapshots import need_snapshot
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import (
    Remote,
    TransferChanged,
    TransferKind,
    TransferState,
)
from metaserver.features.volumes.records import check_intact


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateBackup(Command[TransferChanged]):
    request_id: bytes
    at_ms: int
    name: str  # of the snapshot; either
    snapshot_id: int  # or
    remote: Remote
    full: bool = False


@handles(CreateBackup, SNAPSHOT, fates.TASKS, "backup.create", lambda c: f"to {c.remote.place}")
def create_backup(state: MetaState, command: CreateBackup) -> TransferChanged:
    refuse_invalid(check_remote(command.remote))
    snapshot = need_snapshot(state, command.name, command.snapshot_id)
    check_intact(snapshot)
    for known in state.transfers.of(snapshot.volume_id):
        if known.kind is TransferKind.BACKUP and known.remote.url == command.remote.url:
            if known.remote.recipient != command.remote.recipient:
                raise RefusedError(
                    Reason.CONFLICT,
                    f"Task {known.transfer_id} backs up '{snapshot.name}' with other encryption.",
                    command_text(
                        "Give the same key, or run `curve task cancel {}` first.", known.transfer_id
                    ),
                )
            remote = replace(command.remote, keep=known.remote.keep)
            wanted = replace(known, remote=remote, full=command.full)
            if known.is_active and wanted == known:
                return TransferChanged(known.transfer_id)
            return transfers.restart(state, wanted)
    new = transfers.new_backup(state, snapshot, command.remote, command.at_ms)
    state.put_transfer(replace(new, full=command.full))
    return TransferChanged(new.transfer_id)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ScheduleMetadata(Command[Done]):
    request_id: bytes
    at_ms: int
    schedule: Schedule | None = None


def _scheduled(_: MetaState, command: ScheduleMetadata) -> Text:
    detail = schedule_text(command.schedule) if command.schedule else "removed"
    return Text("metadata.schedule", "", detail)


@handles(ScheduleMetadata, NOTHING, fates.SCHEDULES, _scheduled)
def schedule_metadata(state: MetaState, command: ScheduleMetadata) -> Done:
    """The first backup is due at once, so that a mistake shows at once."""
    known, wanted = state.metadata_schedule, None
    if command.schedule is not None:
        if (backup := command.schedule.backup) and backup.repository:
            check_pools(state.repositories[backup.repository], [""])
        if backup:
            check_senders(state, backup, [""])
        (wanted,) = schedules.merged([known] if known else [], [command.schedule], command.at_ms)
    if wanted == known:
        return Done(changed=False)
    for transfer in state.transfers.of(0):
        transfers.end(state, transfer, TransferState.CANCELLED, command.at_ms)
    state.metadata_schedule = wanted and replace(wanted, next_at_ms=command.at_ms)
    state.next_version()
    run_metadata_schedule(state, RunMetadataSchedule(command.at_ms))
    return Done(changed=True)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RunMetadataSchedule(Command[Done]):
    at_ms: int
    request_id: bytes = b""


@handles(RunMetadataSchedule, NOTHING, fates.DUE, QUIET)
def run_metadata_schedule(state: MetaState, command: RunMetadataSchedule) -> Done:
    schedule = state.metadata_schedule
    if schedule is None or not schedules.is_due(schedule, command.at_ms):
        return Done(changed=False)
    state.metadata_schedule = schedules.advanced(schedule, command.at_ms)
    transfers.begin_scheduled(state, schedule, None, command.at_ms)
    return Done(changed=True)


def overdue(
    state: MetaState, now_ms: int, *, with_policies: bool = True
) -> Iterator[tuple[str, Schedule]]:
    """The schedules that have finished no backup for two intervals, each with its volume's name.
    The name is empty for the metadata.
    """
    if (each := state.metadata_schedule) and schedules.is_overdue(state, None, each, now_ms):
        yield "", each
    ids = schedules.maybe_overdue(state, now_ms, with_policies=with_policies)
    for volume in map(state.volumes.__getitem__, sorted(ids)):
        for each in volume.schedules:
            is_wanted = with_policies or not each.policy
            if is_wanted and schedules.is_overdue(state, volume, each, now_ms):
                yield volume.name, each
