"""The command that gives volumes the schedules of the policies that select them.

Invariants: it deletes no snapshot and no backup. A volume that a policy selects has its schedule,
or else names the policy in `uncovered`. The schedules of standbys and of the trash do not run.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from metaserver.domain import fates, policies, repositories, schedules, transfers
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.log_version import LOG_0_4, since
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NOTHING
from metaserver.features.policies.records import Policy
from metaserver.features.snapshots.records import Schedule
from metaserver.features.volumes.records import Volume


def covered(state: MetaState, volume: Volume, at_ms: int) -> Volume:
    """Returns the same object if the volume is up to date."""
    selecting = [each for each in state.policies.values() if policies.selects(state, each, volume)]
    given, uncovered = [each for each in volume.schedules if not each.policy], []

    def precedence(policy: Policy) -> tuple[bool, bool, str]:
        """A policy that is new, or that wants more room, displaces no other."""
        known = volume.schedule(policy.schedule_name)
        return known is None, known is not None and policy.keep > known.keep, policy.name

    for policy in sorted(selecting, key=precedence):
        if obstacle(state, policy, volume, given):
            uncovered.append(policy.name)
        else:
            given.append(_schedule(policy, volume.schedule(policy.schedule_name), at_ms))
    by_name, names = tuple(sorted(given, key=lambda each: each.name)), tuple(sorted(uncovered))
    if (by_name, names) == (volume.schedules, volume.uncovered):
        return volume
    return replace(volume, schedules=by_name, uncovered=names)


def obstacle(state: MetaState, policy: Policy, volume: Volume, others: Sequence[Schedule]) -> str:
    """Why the volume cannot have the policy's schedule beside the others; empty if it can."""
    if policy.backup and (limit := repositories.limit_for(state, policy.backup.repository, volume)):
        return limit
    return schedules.excess([*others, Schedule("", 0, policy.keep)]) or ""


def _schedule(policy: Policy, known: Schedule | None, at_ms: int) -> Schedule:
    if known and known.revision == policy.revision:
        return known
    new = known or Schedule(policy.schedule_name, 0, 0)
    if not new.revision:  # it is new or was delayed, and waits for the next run
        new = replace(new, run=policy.runs.serial, backups_since_ms=at_ms, failure="")
    if not policy.verify_every_seconds:
        new = replace(new, verify_failure="")
    new = replace(
        new, every_seconds=policy.every_seconds, keep=policy.keep, revision=policy.revision
    )
    return schedules.with_backup(new, policy.backup, at_ms)


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class CoverVolumes(Command[Done]):
    at_ms: int
    volume_ids: tuple[int, ...]
    request_id: bytes = b""


@handles(CoverVolumes, NOTHING, fates.DUE, QUIET)
def cover_volumes(state: MetaState, command: CoverVolumes) -> Done:
    for volume in filter(None, map(state.volumes.get, command.volume_ids)):
        is_eligible = volume.is_plain or volume.trashed
        if is_eligible and (changed := covered(state, volume, command.at_ms)) is not volume:
            state.put_volume(changed)
            transfers.follow_schedules(state, changed, command.at_ms, only_policies=True)
    state.next_version()
    return Done(changed=True)
