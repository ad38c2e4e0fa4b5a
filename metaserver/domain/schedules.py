"""The rules of snapshot schedules: their limits, their times, and which snapshots they keep.

The command that finishes a snapshot also advances its schedule. Invariant: a schedule keeps its
phase, and a missed run is not made up. The schedule of a policy has no times of its own: it is due
until it has done the policy's last run. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace

from curve_py.base.types import EVERY_SECONDS_MAX, EVERY_SECONDS_MIN, KEEP_MAX, SCHEDULES_MAX
from metaserver.domain.limits import check_name, check_remote
from metaserver.domain.policies import is_in_force
from metaserver.domain.results import refuse_invalid
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Volume, facts_of

NAME_CHARACTERS_MAX = 64
_CLOCK_SKEW_MS = 300_000


def merged(known: Sequence[Schedule], put: Sequence[Schedule], at_ms: int) -> tuple[Schedule, ...]:
    """`known`, with `put` added or in place of those with the same names. Raises RefusedError."""
    by_name = {schedule.name: schedule for schedule in known}
    if len({schedule.name for schedule in put}) < len(put):
        refuse_invalid("Two schedules have the same name.", "Give each a name of its own.")
    for schedule in put:
        check(schedule)
        before = by_name.get(schedule.name)
        if before is not None and before.every_seconds == schedule.every_seconds:
            timed = replace(before, keep=schedule.keep)
        else:
            first_at_ms = at_ms + 1000 * schedule.every_seconds
            timed = Schedule(schedule.name, schedule.every_seconds, schedule.keep, first_at_ms)
        timed = replace(timed, ended_backup=schedule.ended_backup)
        by_name[schedule.name] = with_backup(timed, schedule.backup, at_ms)
    own = [each for each in by_name.values() if not each.policy]
    fewer = "Keep fewer, and add a schedule with a longer interval for the older ones."
    refuse_invalid(excess(own), "Remove one first." if len(own) > SCHEDULES_MAX else fewer)
    return tuple(by_name[name] for name in sorted(by_name))


def excess(schedules: Sequence[Schedule]) -> str | None:
    """A sentence if one volume cannot have all of them."""
    if len(schedules) > SCHEDULES_MAX:
        return f"A volume has at most {SCHEDULES_MAX} schedules."
    if (kept := sum(each.keep for each in schedules)) > KEEP_MAX:
        return f"The schedules of a volume keep at most {KEEP_MAX} snapshots in all, not {kept}."
    return None


def with_backup(schedule: Schedule, backup: Remote | None, at_ms: int) -> Schedule:
    """Its last backup counts only while the repository stays the same."""
    if not (backup and schedule.backup and backup.url == schedule.backup.url):
        since_ms = at_ms if backup else 0
        schedule = replace(schedule, backups_since_ms=since_ms, backed_up_at_ms=0, backed_up_id=0)
        schedule = replace(schedule, verified_at_ms=0, verify_failure="")
    return replace(schedule, backup=backup)


def check(schedule: Schedule, noun: str = "schedule") -> None:
    if schedule.backup is not None:
        refuse_invalid(check_remote(schedule.backup))
    if not EVERY_SECONDS_MIN <= schedule.every_seconds <= EVERY_SECONDS_MAX:
        refuse_invalid(
            f"A {noun}'s interval is from {EVERY_SECONDS_MIN} seconds to "
            f"{EVERY_SECONDS_MAX // 86400} days, not {schedule.every_seconds} seconds.",
            "Write it like 1h.",
        )
    if schedule.keep < 1:
        refuse_invalid(f"A {noun} keeps at least one snapshot.", "Give a number like 24.")
    if len(schedule.name) > NAME_CHARACTERS_MAX:
        refuse_invalid(f"A {noun}'s name has at most {NAME_CHARACTERS_MAX} characters.")
    refuse_invalid(check_name(schedule.name, noun))


def is_due(schedule: Schedule, now_ms: int) -> bool:
    """Also if the run is further away than the interval: a clock was wrong when it was planned."""
    latest_ms = now_ms + 1000 * schedule.every_seconds + _CLOCK_SKEW_MS
    return not now_ms < schedule.next_at_ms <= latest_ms


def must_run(state: MetaState, schedule: Schedule, now_ms: int) -> bool:
    """Like `is_due`, for any schedule of a volume."""
    if not (name := schedule.policy):
        return is_due(schedule, now_ms)
    is_behind = name in state.policies and schedule.run < state.policies[name].runs.serial
    return is_behind and is_in_force(state, schedule)


def after_run(state: MetaState, schedule: Schedule, at_ms: int) -> Schedule:
    """Like `advanced`, for any schedule of a volume that is in force."""
    if not schedule.policy:
        return advanced(schedule, at_ms)
    return replace(schedule, run=state.policies[schedule.policy].runs.serial, failure="")


def is_overdue(state: MetaState, volume: Volume | None, schedule: Schedule, now_ms: int) -> bool:
    """Whether it has finished no backup for two intervals, or since its policy's run before the
    last. The time of a volume as a standby does not count against a policy.
    """
    since_ms = schedule.unsaved_since_ms
    if not (schedule.backup and is_in_force(state, schedule)):
        return False
    if not schedule.policy:
        return now_ms > schedule.overdue_after_ms
    if volume and volume.mirror:
        since_ms = max(since_ms, state.mirrors[volume.mirror.name].since_ms)
    return since_ms < state.policies[schedule.policy].runs.earlier_at_ms


def maybe_overdue(state: MetaState, now_ms: int, *, with_policies: bool = True) -> set[int]:
    """No other volume runs a schedule that `is_overdue`."""
    ids = set(state.snapshots.behind("", now_ms))
    for policy in state.policies.values() if with_policies else ():
        ids.update(state.snapshots.behind(policy.name, policy.runs.earlier_at_ms))
    return ids


def advanced(schedule: Schedule, at_ms: int) -> Schedule:
    """The schedule after a run at this time."""
    every_ms = 1000 * schedule.every_seconds
    next_at_ms = at_ms + every_ms - (at_ms - schedule.next_at_ms) % every_ms
    return replace(schedule, next_at_ms=next_at_ms, failure="")


def delayed(schedule: Schedule, at_ms: int) -> Schedule:
    """The schedule after a pause that ends at this time."""
    if schedule.policy:
        return replace(schedule, revision=0)
    return replace(schedule, next_at_ms=at_ms + 1000 * schedule.every_seconds)


def store(state: MetaState, volume: Volume, new: Schedule) -> None:
    """The volume keeps its version, because its clients need no new map for this."""
    schedules = tuple(new if each.name == new.name else each for each in volume.schedules)
    state.put_volume(replace(volume, schedules=schedules))
    state.next_version()


def expired(state: MetaState, volume: Volume, schedule: Schedule) -> Iterable[Volume]:
    """The schedule's snapshots older than the newest `keep` intact ones, unless offered."""
    if not is_in_force(state, schedule):
        return
    taken = [state.volumes[i] for i in state.snapshots.find(By.VOLUME_ID, volume.volume_id)]
    own = sorted(
        ((each.snapshot, each) for each in taken if each.snapshot),
        key=lambda pair: -pair[0].serial,
    )
    intact_count = 0
    for facts, snapshot in own:
        if facts.schedule != schedule.name:
            continue
        is_needed = snapshot.volume_id == schedule.backed_up_id or facts.offers
        if intact_count >= schedule.keep and not is_needed:
            yield snapshot
        if not facts.damaged:
            intact_count += 1


def snapshots_by(state: MetaState, volume_id: int, schedule: Schedule) -> list[Volume]:
    """The oldest first."""
    taken = (state.volumes[i] for i in state.snapshots.find(By.VOLUME_ID, volume_id))
    own = [each for each in taken if facts_of(each).schedule == schedule.name]
    return sorted(own, key=lambda each: facts_of(each).serial)


def is_outlived(schedule: Schedule, snapshot: Volume, now_ms: int) -> bool:
    """Whether the present run would displace the snapshot if all runs since it had succeeded."""
    every_ms = 1000 * schedule.every_seconds
    return now_ms - snapshot.created_at_ms >= schedule.keep * every_ms - every_ms // 2
