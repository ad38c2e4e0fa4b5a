"""Turns a request into the whole policy that the leader proposes.

Invariant: what a request does not name stays as it is, so a new selector or time never shortens the
retention or ends the encryption. Raises CurveError and RefusedError. Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from dataclasses import replace

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.types import EVERY_SECONDS_MAX, NAME_CHARACTERS_MAX, POLICY_KEEP_DEFAULT
from curve_py.errors import ConflictError, ExistsError, InvalidError, NotFoundError
from curve_py.proto import policy_pb2 as pb
from curve_py.proto.transfer_pb2 import Deletions
from curve_py.rules.labels import parse_conditions
from metaserver.domain.key_scope import is_revoked
from metaserver.domain.policies import candidate_ids, selects
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.policies.commands.coverage import obstacle
from metaserver.features.policies.commands.policies import check_policy, need_policy, times_of
from metaserver.features.policies.records import Policy, Runs, Selector
from metaserver.features.policies.times import next_run_ms, parse_cron
from metaserver.features.snapshots.commands.schedules import completed
from metaserver.features.snapshots.records import Schedule
from metaserver.features.snapshots.retention_changes import Tally, counted, ended_backup
from metaserver.features.transfers.records import Owner, Remote
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import acting_key, is_pool_visible, own_pool
from metaserver.service.passes import in_slices

SELECTOR_CHARACTERS_MAX = 4096
_PLAIN_FIELDS = ("every_seconds", "time_zone", "keep", "verify_every_seconds", "managed_by")


def wanted_policy(state: MetaState, request: pb.SetPolicyRequest, target: Remote | None) -> Policy:
    """`target` stands for the request's `backup`."""
    caller = key.as_owner if (key := acting_key.get()) else Owner()
    before = _starting_point(state, request, caller)
    given = {name: getattr(request, name) for name in _PLAIN_FIELDS if request.HasField(name)}
    policy = replace(before, **given)
    if request.HasField("selector"):
        policy = replace(policy, selector=_selector(state, request.selector, before))
    if request.HasField("cron"):
        cron, longest_seconds = parse_cron(request.cron)
        policy = replace(policy, cron=cron, every_seconds=longest_seconds)
    elif request.HasField("every_seconds"):
        policy = replace(policy, cron="")
    if not policy.cron and request.time_zone not in ("", "UTC", before.time_zone):
        raise InvalidError("An interval has no time zone.", "Give --at or --cron instead.")
    policy = _with_backup(state, policy, request, target, caller)
    if policy.verify_every_seconds > EVERY_SECONDS_MAX:
        raise InvalidError("A policy verifies at least once a year.", "Write it like 7d.")
    if len(policy.managed_by) > NAME_CHARACTERS_MAX:
        raise InvalidError(f"`managed_by` has at most {NAME_CHARACTERS_MAX} characters.")
    check_policy(state, policy)
    _check_can_back_up(state, policy)
    if times_of(policy) == times_of(before):
        return policy
    return replace(policy, runs=Runs(next_run_ms(replace(policy, runs=Runs()), clock.now_ms())))


def _check_can_back_up(state: MetaState, policy: Policy) -> None:
    named = state.repositories.get(policy.backup.repository) if policy.backup else None
    if named is None or not named.pool:
        return
    pools = [policy.key_pool] if policy.key_pool else policy.selector.pools
    if named.pool not in (pools or [each.name for each in state.pools.values()]):
        raise ConflictError(
            f"Policy '{policy.name}' could never back up, because repository '{named.name}' takes "
            f"only volumes of pool '{named.pool}'.",
            "Give --backup-to another repository. See: curve repository list",
        )


def as_schedule(policy: Policy) -> Schedule:
    """Its retention and its backups."""
    name, ended = policy.schedule_name, policy.ended_backup
    return Schedule(name, 0, policy.keep, backup=policy.backup, ended_backup=ended)


async def policy_deletions(
    state: MetaState, before: Policy | None, after: Policy
) -> Deletions | None:
    """Before the change, or once the volumes' schedules have followed it."""
    old, new, tally = as_schedule(before) if before else None, as_schedule(after), Tally(state)
    selects_others = before is None or before.selector != after.selector
    if old != new or selects_others:
        ids = (
            candidate_ids(state, after)
            if selects_others
            else state.snapshots.find(By.POLICY, after.name)
        )
        async for volume_id in in_slices(ids):
            volume = state.find_volume("", volume_id)
            if volume and selects(state, after, volume) and after.name not in volume.uncovered:
                goes_on = before and (selects(state, before, volume) or tally.resumes(volume, new))
                tally.add(volume, old if goes_on else None, new)
    return tally.message(new)


async def ended_protection(state: MetaState, before: Policy | None, after: Policy) -> list[str]:
    """Sentences on what the volumes lose by the change, apart from `policy_deletions`.

    A volume that returns to a policy continues its retention without a question. So this also says
    if the backups that such a volume has left behind come under a shorter or unknown retention.
    """
    if before == after:
        return []
    new, tally = as_schedule(after), Tally(state)
    earlier = before and (before.backup or before.ended_backup)
    backup = after.backup
    keeps_less = backup and not (
        earlier and earlier.keep <= backup.keep and earlier.url == backup.url
    )
    dropped_count = unbacked_count = former_count = 0
    async for volume_id in in_slices(candidate_ids(state, after)):
        if (volume := state.find_volume("", volume_id)) is None:
            continue
        was_covered = before is not None and _covers(state, before, volume)
        if _covers(state, after, volume):
            if before and was_covered and before.backup and not backup:
                unbacked_count += 1
            continue
        if was_covered:
            dropped_count += 1
        if keeps_less and volume.last_backup and tally.has_taken(volume, new):
            former_count += 1
    subject, sentences = f"The policy '{after.name}' will no longer", []
    if dropped_count:
        sentences.append(f"{subject} protect {counted(dropped_count, 'volume')}.")
    if unbacked_count:
        sentences.append(f"{subject} back up {counted(unbacked_count, 'volume')}.")
    if former_count and backup:
        sentences.append(
            f"If it selects {counted(former_count, 'former volume')} again, it will keep only the "
            f"newest {counted(backup.keep, 'backup')} of each."
        )
    return sentences


def _covers(state: MetaState, policy: Policy, volume: Volume) -> bool:
    others = [each for each in volume.schedules if each.name != policy.schedule_name]
    return selects(state, policy, volume) and not obstacle(state, policy, volume, others)


def _starting_point(state: MetaState, request: pb.SetPolicyRequest, caller: Owner) -> Policy:
    if request.name in state.policies and request.HasField("exists") and not request.exists:
        raise ExistsError(
            f"There is a policy '{request.name}' already.", "Change it with `curve policy update`."
        )
    if request.exists or request.name in state.policies:
        return need_policy(state, request.name)
    if not request.HasField("selector"):
        remedy = "Give --pool, --namespace, --label or --all."
        raise InvalidError("The policy does not say which volumes it protects.", remedy)
    if not request.WhichOneof("times"):
        remedy = "Give --at 02:00, --cron LINE or --every 1h."
        raise InvalidError("The policy does not say when it runs.", remedy)
    return Policy(request.name, Selector(), 0, POLICY_KEEP_DEFAULT, caller, Runs(), own_pool())


def _selector(state: MetaState, given: pb.PolicySelector, before: Policy) -> Selector:
    if given.ByteSize() > SELECTOR_CHARACTERS_MAX:
        message = f"A selector has at most {SELECTOR_CHARACTERS_MAX} characters."
        raise InvalidError(message, "Use several policies.")
    for pool in given.pools:
        if before.key_pool not in ("", pool):
            raise InvalidError(
                f"The policy of a key for pool '{before.key_pool}' reaches no other pool.",
                "Create another policy with a key for all pools.",
            )
        is_known = state.pool_of_name(pool) and is_pool_visible(state, pool)
        if pool not in before.selector.pools and not is_known:
            raise NotFoundError(f"There is no pool {pool!r:.80}.", "See: curve pool list")
    for name in given.namespaces:
        if not re.fullmatch("[a-z0-9][a-z0-9-]{0,62}", name):
            remedy = "Give its whole name, as `kubectl get namespaces` shows it."
            raise InvalidError(f"{name!r:.80} is not a Kubernetes namespace.", remedy)
    labels = parse_conditions(given.labels)
    return Selector(*(tuple(sorted(set(each))) for each in (given.pools, given.namespaces, labels)))


def _with_backup(
    state: MetaState,
    policy: Policy,
    request: pb.SetPolicyRequest,
    target: Remote | None,
    caller: Owner,
) -> Policy:
    """The caller that says where the data goes becomes the owner."""
    if target and request.no_backup:
        raise InvalidError("--backup-to and --no-backup exclude each other.", "Give one.")
    backup = None if request.no_backup else policy.backup
    if target:
        old, earlier = as_schedule(policy), backup or policy.ended_backup
        keep, rate = (earlier.keep, earlier.bytes_per_second) if earlier else (policy.keep, 0)
        new = replace(old, backup=replace(target, keep=keep, bytes_per_second=rate, owner=caller))
        backup = completed(state, old, new, no_encryption=request.no_encryption).backup
    elif request.no_encryption:
        raise InvalidError(
            "--no-encryption must name the repository that is to get plain data.",
            "Add --backup-to, also if it stays the same.",
        )
    if backup is None:
        if request.keep_backups or request.bytes_per_second or request.verify_every_seconds:
            raise InvalidError(
                "A rate, a number of backups and verification need a policy that backs up.",
                "Add --backup-to REPOSITORY.",
            )
        ended = ended_backup(state, as_schedule(policy))
        return replace(policy, backup=None, ended_backup=ended, owner=caller)
    if not target and is_revoked(state, policy.owner):
        raise ConflictError(
            f"The revoked key '{policy.owner.key}' has chosen the repository of '{policy.name}'.",
            command_text(
                "Give --backup-to, or run `curve backup adopt --key {}` first.", policy.owner.key
            ),
        )
    if request.HasField("bytes_per_second"):
        backup = replace(backup, bytes_per_second=request.bytes_per_second)
    backup = replace(backup, keep=request.keep_backups or backup.keep)
    return replace(
        policy, backup=backup, ended_backup=None, owner=caller if target else policy.owner
    )
