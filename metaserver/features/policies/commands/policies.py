"""The commands that set, pause, run and delete policies. None of them visits a volume."""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve_py.base.command_text import command_text
from curve_py.parsing.durations import format_duration
from metaserver.domain import fates, policies, schedules
from metaserver.domain.command import QUIET, Command, handles
from metaserver.domain.event_texts import Text, backups_text, joined
from metaserver.domain.key_scope import is_revoked
from metaserver.domain.log_version import LOG_0_4, LOG_0_5, since
from metaserver.domain.projects import project_of
from metaserver.domain.results import Done, Reason, RefusedError, refuse_invalid
from metaserver.domain.state import MetaState
from metaserver.domain.touches import POLICY, Touches
from metaserver.features.policies.records import Policy, Runs
from metaserver.features.snapshots.records import Schedule

POLICIES_MAX = 200


def need_policy(state: MetaState, name: str) -> Policy:
    if name not in state.policies:
        message = f"There is no policy {name!r:.80}."
        raise RefusedError(Reason.NOT_FOUND, message, "See: curve policy list")
    return state.policies[name]


def check_policy(state: MetaState, policy: Policy) -> None:
    """Raises RefusedError."""
    schedule = Schedule(policy.name, policy.every_seconds, policy.keep, backup=policy.backup)
    schedules.check(schedule, "policy")
    refuse_invalid(schedules.excess([schedule]), "Keep fewer snapshots, and more backups.")
    if policy.key_pool and project_of(state, policy.name):
        message = f"The name '{policy.name}' belongs to a project, and the key to a pool."
        refuse_invalid(message, "Choose a name without a dot.")
    if policy.name not in state.policies and len(state.policies) >= POLICIES_MAX:
        refuse_invalid(f"A cluster has at most {POLICIES_MAX} policies.", "Delete one first.")


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class SetPolicy(Command[Done]):
    request_id: bytes
    policy: Policy  # with the revision that it replaces, or 0


def _set(_: MetaState, command: SetPolicy) -> Text:
    policy, chosen = command.policy, command.policy.selector
    detail = joined(
        *(f"pool {each}" for each in chosen.pools),
        *(f"namespace {each}" for each in chosen.namespaces),
        *chosen.labels,
        policy.cron or f"every {format_duration(policy.every_seconds)}",
        f"keep {policy.keep}",
        backups_text(policy.backup, policy.keep) if policy.backup else "",
    )
    return Text("policy.update" if policy.revision else "policy.create", policy.name, detail)


@handles(SetPolicy, Touches(policy="policy.name"), fates.POLICIES, _set)
def set_policy(state: MetaState, command: SetPolicy) -> Done:
    policy, known = command.policy, state.policies.get(command.policy.name)
    check_policy(state, policy)
    if policy.revision != (known.revision if known else 0):
        message = f"Policy '{policy.name}' was changed meanwhile."
        raise RefusedError(Reason.CONFLICT, message, "Try again.")
    if known:
        planned = known if times_of(known) == times_of(policy) else policy
        runs = replace(known.runs, next_at_ms=planned.runs.next_at_ms)
        policy = replace(policy, runs=runs, key_pool=known.key_pool)
    policies.revise(state, policy)
    return Done(changed=True)


def times_of(policy: Policy) -> tuple[str, str, int]:
    return policy.cron, policy.time_zone, policy.every_seconds


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class DeletePolicy(Command[Done]):
    """Its snapshots and backups stay."""

    request_id: bytes
    name: str


@handles(DeletePolicy, POLICY, fates.POLICIES, lambda _, c: Text("policy.delete", c.name))
def delete_policy(state: MetaState, command: DeletePolicy) -> Done:
    del state.policies[need_policy(state, command.name).name]
    state.changes.volumes.add(0)
    state.next_version()
    return Done(changed=True)


@since(LOG_0_5)
@dataclass(frozen=True, slots=True)
class PausePolicy(Command[Done]):
    """Pauses or resumes it. A resumed policy makes up for the runs that it has missed once."""

    request_id: bytes
    at_ms: int
    name: str
    paused: bool


def _paused(_: MetaState, command: PausePolicy) -> Text:
    return Text("policy.pause" if command.paused else "policy.resume", command.name)


@handles(PausePolicy, POLICY, fates.POLICIES, _paused)
def pause_policy(state: MetaState, command: PausePolicy) -> Done:
    policy = need_policy(state, command.name)
    if policy.paused == command.paused:
        return Done(changed=False)
    runs = policy.runs
    if 0 < runs.next_at_ms < command.at_ms:  # it is due, but not late
        runs = replace(runs, next_at_ms=command.at_ms)
    policies.revise(state, replace(policy, paused=command.paused, runs=runs))
    return Done(changed=True)


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class RunPolicy(Command[Done]):
    """Makes the policy's schedules due now. The planned runs keep their times."""

    request_id: bytes
    at_ms: int
    name: str


@handles(RunPolicy, POLICY, fates.TASKS, lambda _, c: Text("policy.run", c.name))
def run_policy(state: MetaState, command: RunPolicy) -> Done:
    policy = need_policy(state, command.name)
    if is_revoked(state, policy.owner):
        raise RefusedError(
            Reason.CONFLICT,
            f"Policy '{policy.name}' is paused, because its key '{policy.owner.key}' was revoked.",
            command_text(
                "An admin can resume it with `curve backup adopt --key {}`.", policy.owner.key
            ),
        )
    if policy.paused:
        remedy = command_text("Resume it with `curve policy resume {}`.", policy.name)
        raise RefusedError(Reason.CONFLICT, f"Policy '{policy.name}' is paused.", remedy)
    return _store(state, policy, _begun(state, policy.runs, command.at_ms))


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class AdvancePolicy(Command[Done]):
    """Plans the next run. If the planned one is due, it begins, once for all that were missed."""

    at_ms: int
    name: str
    revision: int
    next_at_ms: int
    request_id: bytes = b""


@handles(AdvancePolicy, POLICY, fates.DUE, QUIET)
def advance_policy(state: MetaState, command: AdvancePolicy) -> Done:
    policy = state.policies.get(command.name)
    if policy is None or policy.revision != command.revision:
        return Done(changed=False)
    runs = policy.runs
    if 0 < runs.next_at_ms <= command.at_ms:
        runs = _begun(state, runs, command.at_ms)
        runs = replace(runs, timed_at_ms=command.at_ms, earlier_at_ms=runs.timed_at_ms)
    else:  # after a restore or a wrong clock, the earlier times say nothing
        runs = replace(runs, timed_at_ms=0, earlier_at_ms=0)
    return _store(state, policy, replace(runs, next_at_ms=command.next_at_ms))


def _begun(state: MetaState, runs: Runs, at_ms: int) -> Runs:
    return replace(runs, serial=state.next_version(), began_at_ms=at_ms)


def _store(state: MetaState, policy: Policy, runs: Runs) -> Done:
    state.policies[policy.name] = replace(policy, runs=runs)
    state.next_version()
    return Done(changed=True)
