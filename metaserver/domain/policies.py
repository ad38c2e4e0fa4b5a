"""The rules of policies that the commands of other features apply.

A policy gives each volume that it selects a schedule. The leader brings those schedules up to date
in batches, so one can lag behind its policy. Invariant: such a schedule, and that of a stopped
policy, begins no backup and deletes nothing. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from curve_py.base.types import CLAIM_LABEL
from curve_py.rules.labels import holds
from metaserver.domain.key_scope import is_revoked, may_use_pool, policy_in_scope
from metaserver.domain.projects import may_serve, project_of
from metaserver.domain.snapshot_index import By, common_ids
from metaserver.domain.state import MetaState
from metaserver.features.access.records import KeyRecord
from metaserver.features.policies.records import Policy
from metaserver.features.snapshots.records import Schedule
from metaserver.features.volumes.records import Volume


def selects(state: MetaState, policy: Policy, volume: Volume) -> bool:
    wanted, pool = policy.selector, state.pools[volume.pool_id].name
    if policy.key_pool not in ("", pool) or (wanted.pools and pool not in wanted.pools):
        return False
    if not may_serve(state, policy.name, volume.name):
        return False
    if wanted.namespaces and _namespaces(state, volume).isdisjoint(wanted.namespaces):
        return False
    labels = dict(volume.labels)
    return all(holds(each, labels) for each in wanted.labels)


def candidate_ids(state: MetaState, policy: Policy) -> Sequence[int]:
    """The volumes outside the trash that some selector of this policy could select."""
    project = project_of(state, policy.name)
    return state.snapshots.find(By.PREFIX_VOLUME, project.name) if project else state.plain_ids


def covered_count(state: MetaState, key: KeyRecord | None, policy: Policy) -> int:
    """How many of the key's volumes have the policy's schedule."""
    index = state.snapshots
    pools = (p for p in state.pools.values() if key is None or may_use_pool(state, key, p.name))
    covered = [index.find(By.COVERED, (policy.name, each.pool_id)) for each in pools]
    if key and key.project and not policy_in_scope(key, policy):
        own = index.find(By.PREFIX_VOLUME, key.project)
        covered = [common_ids(own, each) for each in covered]
    return sum(map(len, covered))


def _namespaces(state: MetaState, volume: Volume) -> set[str]:
    """A share of directories is in the namespace of each claim in it."""
    keeper = volume.trashed or volume.mirror
    share = state.shares.get(volume.volume_id, keeper.share if keeper else None)
    labelled = [volume.labels, *(each.labels for each in (share.directories if share else ()))]
    return {dict(labels).get(CLAIM_LABEL, "").rpartition("/")[0] for labels in labelled}


def is_in_force(state: MetaState, schedule: Schedule) -> bool:
    """A volume's own schedule always is."""
    if not schedule.policy:
        return True
    policy = state.policies.get(schedule.policy)
    is_current = policy is not None and policy.revision == schedule.revision
    return is_current and not is_stopped(state, state.policies[schedule.policy])


def is_stopped(state: MetaState, policy: Policy) -> bool:
    return policy.paused or is_revoked(state, policy.owner)


def is_verify_due(state: MetaState, schedule: Schedule, at_ms: int) -> bool:
    """A run may begin a little early, as on the day when summer time begins."""
    policy = state.policies.get(schedule.policy)
    if policy is None or not policy.verify_every_seconds:
        return False
    wait_ms = 1000 * policy.verify_every_seconds
    wait_ms -= min(500 * policy.every_seconds, wait_ms // 10)
    is_recent = schedule.verified_at_ms and 0 <= at_ms - schedule.verified_at_ms < wait_ms
    return bool(schedule.verify_failure) or not is_recent


def revise(state: MetaState, policy: Policy) -> None:
    backup = policy.backup and replace(policy.backup, owner=policy.owner)
    state.policies[policy.name] = replace(policy, backup=backup, revision=state.next_version())
    state.changes.volumes.add(0)  # wakes the duties
