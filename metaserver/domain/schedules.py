"""The rules of snapshot schedules: their limits, their times, and which snapshots they keep.

The command that finishes a snapshot also advances its schedule. Invariant: a schedule keeps its
phase, and a missed run is not made up. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from curve_py.types import EVERY_SECONDS_MAX, EVERY_SECONDS_MIN, KEEP_MAX, SCHEDULES_MAX
from metaserver.domain.limits import check_name, check_remote
from metaserver.domain.results import refuse_invalid
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Volume

NAME_CHARACTERS_MAX = 64
_CLOCK_SKEW_MS = 300_000


def merged(known: Sequence[Schedule], put: Sequence[Schedule], at_ms: int) -> tuple[Schedule, ...]:
    """`known`, with `put` added or in place of those with the same names. Raises RefusedError."""
    by_name = {schedule.name: schedule for schedule in known}
    if len({schedule.name for schedule in put}) < len(put):
        refuse_invalid("Two schedules have the same name.", "Give each a name of its own.")
    for schedule in put:
        _check(schedule)
        before = by_name.get(schedule.name)
        if before is not None and before.every_seconds == schedule.every_seconds:
            timed = replace(before, keep=schedule.keep)
        else:
            first_at_ms = at_ms + 1000 * schedule.every_seconds
            timed = Schedule(schedule.name, schedule.every_seconds, schedule.keep, first_at_ms)
        by_name[schedule.name] = _with_backup(timed, schedule.backup, at_ms)
    if len(by_name) > SCHEDULES_MAX:
        refuse_invalid(f"A volume has at most {SCHEDULES_MAX} schedules.", "Remove one first.")
    if (kept := sum(schedule.keep for schedule in by_name.values())) > KEEP_MAX:
        refuse_invalid(
            f"The schedules of a volume keep at most {KEEP_MAX} snapshots in all, not {kept}.",
            "Keep fewer, and add a schedule with a longer interval for the older ones.",
        )
    return tuple(by_name[name] for name in sorted(by_name))


def _with_backup(schedule: Schedule, backup: Remote | None, at_ms: int) -> Schedule:
    """Its last backup counts only while the repository stays the same."""
    if not (backup and schedule.backup and backup.url == schedule.backup.url):
        since_ms = at_ms if backup else 0
        schedule = replace(schedule, backups_since_ms=since_ms, backed_up_at_ms=0, backed_up_id=0)
    return replace(schedule, backup=backup)


def _check(schedule: Schedule) -> None:
    if schedule.backup is not None:
        refuse_invalid(check_remote(schedule.backup))
    if not EVERY_SECONDS_MIN <= schedule.every_seconds <= EVERY_SECONDS_MAX:
        refuse_invalid(
            f"A schedule's interval is from {EVERY_SECONDS_MIN} seconds to "
            f"{EVERY_SECONDS_MAX // 86400} days, not {schedule.every_seconds} seconds.",
            "Write it like 1h.",
        )
    if schedule.keep < 1:
        refuse_invalid("A schedule keeps at least one snapshot.", "Give a number like 24.")
    if len(schedule.name) > NAME_CHARACTERS_MAX:
        refuse_invalid(f"A schedule's name has at most {NAME_CHARACTERS_MAX} characters.")
    refuse_invalid(check_name(schedule.name, "schedule"))


def is_due(schedule: Schedule, now_ms: int) -> bool:
    """Also if the run is further away than the interval: a clock was wrong when it was planned."""
    latest_ms = now_ms + 1000 * schedule.every_seconds + _CLOCK_SKEW_MS
    return not now_ms < schedule.next_at_ms <= latest_ms


def advanced(schedule: Schedule, at_ms: int) -> Schedule:
    """The schedule after a run at this time."""
    every_ms = 1000 * schedule.every_seconds
    next_at_ms = at_ms + every_ms - (at_ms - schedule.next_at_ms) % every_ms
    return replace(schedule, next_at_ms=next_at_ms, failure="")


def delayed(schedule: Schedule, at_ms: int) -> Schedule:
    """The schedule after a pause that ends at this time."""
    return replace(schedule, next_at_ms=at_ms + 1000 * schedule.every_seconds)


def store(state: MetaState, volume: Volume, new: Schedule) -> None:
    """The volume keeps its version, because its clients need no new map for this."""
    schedules = tuple(new if each.name == new.name else each for each in volume.schedules)
    state.put_volume(replace(volume, schedules=schedules))
    state.next_version()


def expired(state: MetaState, volume: Volume, schedule: Schedule) -> Iterable[Volume]:
    """The schedule's snapshots that are older than the newest `keep` intact ones."""
    taken = [state.volumes[i] for i in state.snapshots.find(By.VOLUME_ID, volume.volume_id)]
    own = sorted(
        ((each.snapshot, each) for each in taken if each.snapshot),
        key=lambda pair: -pair[0].serial,
    )
    intact_count = 0
    for facts, snapshot in own:
        if facts.schedule != schedule.name:
            continue
        if intact_count >= schedule.keep and snapshot.volume_id != schedule.backed_up_id:
            yield snapshot
        intact_count += not facts.damaged
