"""Finds what keeps schedules from protecting their volumes, and sums that up for each policy.

It sees only the volumes of the acting key. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.types import DELETED_MARK
from curve_py.proto import policy_pb2 as pb
from metaserver.domain import schedules
from metaserver.domain.key_scope import is_revoked
from metaserver.domain.policies import candidate_ids, covered_count, is_stopped
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.features.policies.commands.coverage import obstacle
from metaserver.features.policies.records import Policy
from metaserver.features.policies.times import zone_of
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.workers import Workers
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import acting_key, is_policy_visible, is_visible
from metaserver.service.passes import in_slices

_NAMED_MAX = 3
_GRACE_MS = 300_000


class Trouble(NamedTuple):
    kind: str
    reason: str


def schedule_trouble(
    state: MetaState, workers: Workers, volume: Volume, schedule: Schedule
) -> Trouble | None:
    policy = state.policies.get(schedule.policy)
    owner = policy.owner if policy else schedule.backup.owner if schedule.backup else None
    if owner and is_revoked(state, owner):
        return Trouble("paused", f"The key '{owner.key}' was revoked.")
    if policy and policy.paused:
        return _paused(policy)
    if schedule.failure:
        return Trouble("failing", schedule.failure)
    for task in state.transfers.of(volume.volume_id):
        if task.schedule == schedule.name:
            progress = workers.view(task)[2]
            if progress.error and progress.verdict != "damaged":
                return Trouble("failing", f"{progress.error} {progress.remedy}".strip())
    if schedule.verify_failure:
        return Trouble("verify_failed", schedule.verify_failure)
    if schedules.is_overdue(state, volume, schedule, clock.now_ms()):
        return Trouble("late", "A backup was not finished when the next one was due.")
    return None


def _paused(policy: Policy) -> Trouble:
    return Trouble(
        "paused", command_text("It protects nothing until `curve policy resume {}`.", policy.name)
    )


def uncovered_trouble(state: MetaState, policy: Policy, volume: Volume) -> Trouble | None:
    reason = obstacle(state, policy, volume, volume.schedules)
    return Trouble("uncovered", reason) if reason else None


async def find_suspects(state: MetaState, workers: Workers) -> list[int]:
    """The sorted ids of all volumes for which one of the two functions above may find a trouble."""
    ids = set()
    async for transfer_id in in_slices(state.transfers.open, 1000):
        task = state.transfers.open.get(transfer_id)
        if task and task.schedule and workers.view(task)[2].error:
            ids.add(task.volume_id)
    index = state.snapshots
    ids.update(index.failing, index.unverified, index.uncovered)
    ids.update(schedules.maybe_overdue(state, clock.now_ms()))
    for policy in state.policies.values():
        if is_stopped(state, policy):
            ids.update(index.find(By.POLICY, policy.name))
    for target in index.targets():
        if target.owner and is_revoked(state, target.owner):
            ids.update(index.find(By.TARGET, target))
    return sorted(ids)


async def survey(
    state: MetaState, workers: Workers, policy: Policy, suspects: Sequence[int]
) -> tuple[int, list[pb.PolicyTrouble]]:
    """Returns the number of covered volumes, and at most one trouble of each kind."""
    found: dict[str, pb.PolicyTrouble] = {}
    count = covered_count(state, acting_key.get(), policy)
    selected = state.snapshots.find(By.POLICY, policy.name)

    def entry(trouble: Trouble) -> pb.PolicyTrouble:
        if trouble.kind not in found:
            found[trouble.kind] = pb.PolicyTrouble(
                policy=policy.name,
                owner=policy.owner.key,
                awaits_resume=policy.paused and not is_revoked(state, policy.owner),
                **trouble._asdict(),
            )
        return found[trouble.kind]

    async for volume_id in in_slices(common_ids(selected, suspects)):
        volume = state.find_volume("", volume_id)
        if volume is None or not is_visible(state, volume_id):
            continue
        trouble = None
        if schedule := volume.schedule(policy.schedule_name):
            if not volume.is_standby:
                trouble = schedule_trouble(state, workers, volume, schedule)
        else:
            trouble = uncovered_trouble(state, policy, volume)
        if trouble:
            summed = entry(trouble)
            summed.volume_count += 1
            if summed.volume_count <= _NAMED_MAX:
                summed.volumes.append(volume.name)
    if count or is_policy_visible(policy):
        for trouble in _own_troubles(state, policy, is_empty=not (count or found)):
            entry(trouble)
    return count, list(found.values())


def _own_troubles(state: MetaState, policy: Policy, *, is_empty: bool) -> Iterator[Trouble]:
    if is_revoked(state, policy.owner):
        yield Trouble("paused", f"The key '{policy.owner.key}' was revoked.")
    elif policy.paused:
        yield _paused(policy)
    elif policy.cron and zone_of(policy) is None:
        reason = f"The leading metaserver lacks the time zone {policy.time_zone}, and uses UTC."
        yield Trouble("late", f"{reason} Update its package tzdata.")
    elif 0 < policy.runs.next_at_ms < clock.now_ms() - _GRACE_MS:
        yield Trouble("late", "Its run has not begun.")
    for pool in policy.selector.pools:
        if pool.endswith(DELETED_MARK) and not policy.key_pool:
            name = pool.removesuffix(DELETED_MARK)
            yield Trouble("uncovered", f"It selects a deleted pool, and not the new pool '{name}'.")
    # A policy may precede its volumes, but a run for none of the present ones suggests a typo.
    is_narrow = any((policy.selector.pools, policy.selector.namespaces, policy.selector.labels))
    if is_empty and is_narrow and policy.runs.serial and candidate_ids(state, policy):
        yield Trouble("empty", "")


async def all_troubles(state: MetaState, workers: Workers) -> list[pb.PolicyTrouble]:
    suspects = await find_suspects(state, workers) if state.policies else ()
    policies = in_slices(state.policies.values())
    surveys = [await survey(state, workers, each, suspects) async for each in policies]
    return [trouble for _, troubles in surveys for trouble in troubles]
