"""What a volume would lose in another pool, and whether its user has accepted that.

The leader asks this when a move begins, and again before the switch, because pools and policies
can change meanwhile. A consent covers the risks that existed when it was given, and no later one.
No command depends on this module. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError
from curve_py.parsing.durations import format_duration
from curve_py.rules.pool_settings import ACCEPT_RISK
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.policies import is_stopped
from metaserver.domain.repositories import backup_key, limit_for, resolved
from metaserver.domain.state import MetaState
from metaserver.features.policies.commands.coverage import covered
from metaserver.features.pool_moves.obstacles import check_movable, lost_policies
from metaserver.features.pools.records import Pool
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.records import Volume


class Comparison:
    """A volume's protection in its own pool and in another one."""

    def __init__(self, state: MetaState, volume: Volume, pool: Pool) -> None:
        self._state, self._volume, self._pool = state, volume, pool
        self._here = covered(state, volume, 0).schedules
        there = covered(state, replace(volume, pool_id=pool.pool_id), 0).schedules
        names_here, names_there = ({each.name for each in side} for side in (self._here, there))
        # A paused policy counts as a loss, since it may be resumed, but it replaces no other.
        self._there = [each for each in there if not self._is_stopped(each)]
        self._stopped = [each for each in there if self._is_stopped(each)]
        self._lost = [each for each in self._here if each.name not in names_there]
        self._gained = [each for each in self._there if each.name not in names_here]

    def risks(self) -> tuple[str, ...]:
        """One phrase for each way in which the other pool protects the volume less."""
        of_policies = [risk for each in self._lost for risk in self._risks_without(each)]
        return (*self._risks_of_pool(), *of_policies, *self._risks_of_plain_backups())

    def effects(self) -> list[str]:
        """Sentences for the report of the move. None if the volume stays as protected as it is."""
        sentences = [f"Policy '{each.policy}' does not protect it there." for each in self._lost]
        for each in self._gained:
            is_continued = not each.backup or self._place(each) in map(self._place, self._here)
            chain = "" if is_continued else ", and begins a new chain of backups"
            sentences.append(f"Policy '{each.policy}' protects it there{chain}.")
        if risks := self.risks():
            sentences.append(f"It is less protected there: {'; '.join(risks)}.")
        return sentences

    def check(self, accepted: Collection[str]) -> None:
        """Raises ConflictError, or RefusedError for an obstacle that no consent would remove."""
        state, volume, pool = self._state, self._volume, self._pool
        self._check_own_schedules()
        if state.log_version < LOG_0_7 and (lost := lost_policies(state, volume, pool)):
            first = lost[0]
            schedule = Schedule(
                first.schedule_name, first.every_seconds, first.keep, backup=first.backup
            )
            raise ConflictError(
                f"Volume '{volume.name}' cannot move to pool '{pool.name}', because policy "
                f"'{first.name}' would no longer protect it there.",
                self._replacing(schedule),
            )
        if risks := [each for each in self.risks() if each not in accepted]:
            check_movable(state, volume, pool)
            unmatched = next((each for each in self._lost if any(self._risks_without(each))), None)
            raise ConflictError(
                f"Volume '{volume.name}' would be less protected in pool '{pool.name}': "
                f"{'; '.join(risks)}.",
                f"{ACCEPT_RISK} {self._replacing(unmatched)}" if unmatched else ACCEPT_RISK,
            )

    # --- Risks ----------------------------------------------------------------------------------

    def _risks_of_pool(self) -> Iterator[str]:
        old, new = self._state.pools[self._volume.pool_id], self._pool
        if new.replica_count < old.replica_count:
            noun = "replica" if new.replica_count == 1 else "replicas"
            yield f"{new.replica_count} {noun} instead of {old.replica_count}"
        if new.breaks_ties and not old.breaks_ties and old.replica_count > 1:
            yield "new writes on one disk while a replica is away"
        has_domains = min(old.replica_count, new.replica_count) > 1
        if has_domains and old.failure_domain.is_wider_than(new.failure_domain):
            yield f"the failure domain {new.failure_domain} instead of {old.failure_domain}"
        old_seconds, new_seconds = old.settings.trash_seconds, new.settings.trash_seconds
        if new_seconds < old_seconds:
            trash = f"a trash time of {format_duration(new_seconds)}" if new_seconds else "no trash"
            yield f"{trash} instead of {format_duration(old_seconds)}"

    def _risks_without(self, lost: Schedule, *resumed: Schedule) -> Iterator[str]:
        there = [*self._there, *resumed]
        if not there:
            yield f"policy '{lost.policy}' would no longer protect it"
            return
        snapshots = [(each.every_seconds, each.keep) for each in there]
        yield from _shortfalls("snapshots", lost, lost.keep, snapshots)
        if lost.backup:
            backups = [(s.every_seconds, _kept_backups(s)) for s in there if s.backup]
            yield from _shortfalls("backups", lost, _kept_backups(lost), backups)
            is_verified_there = any(map(self._is_verified, there))
            if backups and self._is_verified(lost) and not is_verified_there:
                yield f"no verification of backups as by policy '{lost.policy}'"

    def _risks_of_plain_backups(self) -> Iterator[str]:
        here = [self._is_encrypted(each.backup) for each in self._here if each.backup]
        there = [self._is_encrypted(each.backup) for each in self._there if each.backup]
        plain = [s.policy for s in self._gained if s.backup and not self._is_encrypted(s.backup)]
        loses_encrypted = any(s.backup and self._is_encrypted(s.backup) for s in self._lost)
        if (plain and here and all(here)) or (loses_encrypted and there and not any(there)):
            by = f" by policy '{plain[0]}'" if plain else ""
            yield f"plain backups{by} instead of encrypted ones"

    # --- Remedies -------------------------------------------------------------------------------

    def _check_own_schedules(self) -> None:
        for each in self._volume.schedules:
            if not each.policy and (limit := self._limit_of(each)):
                raise ConflictError(
                    f"Volume '{self._volume.name}' cannot move to pool '{self._pool.name}', "
                    f"because its schedule '{each.name}' backs it up. {limit}",
                    command_text(
                        "Give that schedule a repository without a pool: curve snapshot schedule "
                        "{} --name {} --every {} --keep {} --backup-to REPOSITORY",
                        self._volume.name,
                        each.name,
                        format_duration(each.every_seconds),
                        each.keep,
                    ),
                )

    def _replacing(self, lost: Schedule) -> str:
        """The step after which the other pool gives the volume what this policy gives it."""
        if paused := self._paused_equivalent(lost):
            step = command_text("curve policy resume {}", paused)
            return f"Policy '{paused}' would replace '{lost.policy}' there, but is paused: {step}"
        policy = self._state.policies[lost.policy]
        options = ["--every", format_duration(lost.every_seconds)]
        if policy.cron:
            options = ["--cron", policy.cron, "--time-zone", policy.time_zone]
        options += ["--keep", str(lost.keep)]
        aim = f"To replace policy '{lost.policy}' there"
        if lost.backup:
            limit = self._limit_of(lost)
            repository = "" if limit else lost.backup.repository
            options += ["--keep-backups", str(_kept_backups(lost))]
            options += ["--backup-to", repository or "REPOSITORY"]
            if policy.verify_every_seconds:
                options += ["--verify-every", format_duration(policy.verify_every_seconds)]
            if lost.backup.bytes_per_second:
                options += ["--rate", f"{lost.backup.bytes_per_second // 1024}KiB/s"]
            if limit:
                aim = f"{limit} {aim} with another repository"
            if not repository and self._is_encrypted(lost.backup):
                aim += ", encrypted"
        step = command_text("curve policy create NAME --pool {} {}", self._pool.name, options)
        return f"{aim}, run: {step}"

    def _paused_equivalent(self, lost: Schedule) -> str:
        """The name of a policy that would make up for the lost one if it were resumed, or ""."""
        needs_encryption = lost.backup and self._is_encrypted(lost.backup)
        for each in self._stopped:
            resumed = replace(self._state.policies[each.policy], paused=False)
            is_plain = each.backup and not self._is_encrypted(each.backup)
            if is_stopped(self._state, resumed) or (needs_encryption and is_plain):
                continue
            if not any(self._risks_without(lost, each)):
                return each.policy
        return ""

    def _limit_of(self, schedule: Schedule) -> str:
        """A sentence if the schedule's repository would not take the volume in the other pool."""
        there = replace(self._volume, pool_id=self._pool.pool_id)
        return limit_for(self._state, schedule.backup.repository, there) if schedule.backup else ""

    def _is_stopped(self, schedule: Schedule) -> bool:
        policy = self._state.policies.get(schedule.policy)
        return policy is not None and is_stopped(self._state, policy)

    def _is_verified(self, schedule: Schedule) -> bool:
        policy = self._state.policies.get(schedule.policy)
        return bool(schedule.backup and policy and policy.verify_every_seconds)

    def _is_encrypted(self, backup: Remote) -> bool:
        return bool(backup_key(self._state, backup))

    def _place(self, schedule: Schedule) -> str:
        return resolved(self._state, schedule.backup).place if schedule.backup else ""


def _kept_backups(schedule: Schedule) -> int:
    return (schedule.backup.keep or schedule.keep) if schedule.backup else 0


def _shortfalls(
    noun: str, lost: Schedule, keep: int, others: Sequence[tuple[int, int]]
) -> Iterator[str]:
    """`others` has the interval and the number of kept copies of each schedule that would run."""
    source = f"as by policy '{lost.policy}'"
    if not others:
        yield f"no {noun} {source}"
        return
    every_seconds = min(seconds for seconds, _ in others)
    if every_seconds > lost.every_seconds:
        new, old = format_duration(every_seconds), format_duration(lost.every_seconds)
        yield f"{noun} every {new} instead of {old} {source}"
    kept_seconds = max(seconds * count for seconds, count in others)
    if kept_seconds < lost.every_seconds * keep:
        new, old = format_duration(kept_seconds), format_duration(lost.every_seconds * keep)
        yield f"{noun} kept for {new} instead of {old} {source}"
