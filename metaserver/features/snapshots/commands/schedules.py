"""The commands that change the schedules of a volume. domain/schedules.py has their rules."""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError
from metaserver.domain import fates, schedules, transfers
from metaserver.domain.command import Command, handles
from metaserver.domain.event_texts import Text, joined, prefixed, schedule_text, volume_name
from metaserver.domain.log_version import LOG_0_2, since
from metaserver.domain.repositories import backup_key
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.touches import VOLUME, VOLUME_ID
from metaserver.features.snapshots.records import Schedule
from metaserver.features.volumes.records import Volume, facts_of


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdateSchedules(Command[Volume]):
    request_id: bytes
    at_ms: int
    name: str  # of the volume; either
    volume_id: int  # or
    put: tuple[Schedule, ...] = ()  # each replaces the schedule with its name
    remove: tuple[str, ...] = ()


def _changes(command: UpdateSchedules) -> str:
    return joined(*map(schedule_text, command.put), prefixed("remove", command.remove))


@handles(UpdateSchedules, VOLUME, fates.SCHEDULES, "schedule.update", _changes)
def update_schedules(state: MetaState, command: UpdateSchedules) -> Volume:
    volume = state.need_plain_volume(command.name, command.volume_id, "given a schedule")
    names = [schedule.name for schedule in volume.schedules]
    for given in map(volume.schedule, (*command.remove, *(each.name for each in command.put))):
        if given and given.policy:
            raise RefusedError(
                Reason.CONFLICT,
                f"Policy '{given.policy}' has given volume '{volume.name}' that schedule.",
                command_text("Change what it selects with `curve policy update {}`.", given.policy),
            )
    for name in command.remove:
        if name not in names:
            raise RefusedError(
                Reason.NOT_FOUND,
                f"Volume '{volume.name}' has no schedule '{name}'.",
                f"Its schedules are: {', '.join(names) or 'none'}.",
            )
    kept = [schedule for schedule in volume.schedules if schedule.name not in command.remove]
    put = schedules.merged(kept, command.put, command.at_ms)
    if command.put:
        _check_room_of_policies(state, volume, put)
    volume = replace(volume, schedules=put, version=state.next_version())
    state.put_volume(volume)
    transfers.follow_schedules(state, volume, command.at_ms)
    return volume


def _check_room_of_policies(state: MetaState, volume: Volume, put: tuple[Schedule, ...]) -> None:
    """A policy yields to the schedules with which a volume is set up, but not once it has run."""
    taken = (state.volumes[i] for i in state.snapshots.find(By.VOLUME_ID, volume.volume_id))
    takers = {facts_of(each).schedule for each in taken}
    staying = [each for each in put if not each.policy or each.name in takers]
    remedy = command_text(
        "Those of policies count too. See: curve snapshot schedules {}", volume.name
    )
    refuse_invalid(schedules.excess(staying), remedy)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class NoteScheduleFailure(Command[Done]):
    volume_id: int
    schedule: str
    failure: str
    request_id: bytes = b""


def _failed(state: MetaState, command: NoteScheduleFailure) -> Text | None:
    name, failure = volume_name(state, command.volume_id), command.failure
    return Text("schedule.fail", name, command.schedule, failure) if failure else None


@handles(NoteScheduleFailure, VOLUME_ID, fates.DUE, _failed)
def note_failure(state: MetaState, command: NoteScheduleFailure) -> Done:
    volume = state.volumes.get(command.volume_id)
    schedule = volume.schedule(command.schedule) if volume else None
    if volume is None or schedule is None:
        return Done(changed=False)
    schedules.store(state, volume, replace(schedule, failure=command.failure))
    return Done(changed=True)


def completed(
    state: MetaState,
    known: Schedule | None,
    wanted: Schedule,
    *,
    no_encryption: bool,
    keeps_rate: bool = False,
) -> Schedule:
    """`wanted` with the backups and the number of backups of `known`, where it names none, so that
    a repeated schedule loses no protection. The leader calls this before it proposes the command,
    which thus keeps its released meaning (R16). Raises ConflictError.
    """
    old, new = transfers.remote_of(known) if known else None, wanted.backup
    if new and known and old is None:
        old = known.ended_backup
    has_key = bool(new and backup_key(state, new))
    if new and has_key and no_encryption:
        message = f"Repository '{new.place}' encrypts all its backups."
        raise ConflictError(message, "Leave --no-encryption out, or use another repository.")
    if old is None:
        return replace(wanted, ended_backup=known.ended_backup if known else None)
    if new is None:
        return replace(wanted, backup=old)
    if backup_key(state, old) and not (has_key or no_encryption):
        raise ConflictError(
            f"These backups were encrypted so far, and the cluster has no key for {new.place}.",
            "Give --key-file, or --no-encryption for plain backups.",
        )
    if keeps_rate:
        new = replace(new, bytes_per_second=old.bytes_per_second)
    return replace(wanted, backup=replace(new, keep=new.keep or max(old.keep, wanted.keep)))
