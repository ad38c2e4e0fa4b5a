"""Policies, and how well volumes are protected."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

from curve_py.proto import policy_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.transfers import BackupPlan, Deletions, backup_plan, deletions

PROTECTION_STATES = ("unprotected", "failing", "snapshots_only", "pending", "protected")


@dataclass(frozen=True, slots=True)
class PolicyTrouble:
    """All volumes of a policy that have one kind of trouble."""

    kind: str  # "paused", "empty", "uncovered", "failing", "late" or "verify_failed"
    volume_count: int  # 0: it concerns the policy itself
    volumes: tuple[str, ...]  # the first 3
    reason: str  # of the first


@dataclass(frozen=True, slots=True)
class PolicyInfo:
    """Takes snapshots and backups of the volumes that it selects."""

    name: str
    pools: tuple[str, ...]  # with the next two empty too: all volumes
    namespaces: tuple[str, ...]
    labels: tuple[str, ...]
    at: str  # like "02:00" if `cron` means one time on each day
    cron: str  # when it runs, unless `every_seconds` is set
    every_seconds: int
    time_zone: str
    keep: int
    backup: BackupPlan | None
    verify_every_seconds: int  # 0: never
    owner: str  # a key; "": the cluster's secret
    key_pool: str  # a key of this pool has created it, so it reaches no other
    paused: bool  # by a user, or because its owner was revoked
    managed_by: str
    next_at_ms: int
    ran_at_ms: int
    volume_count: int  # that have its schedule
    troubles: tuple[PolicyTrouble, ...]
    paused_by_user: bool = False
    deletions: Deletions | None = None  # only in the answer to a change
    revision: int = 0  # rises with each change of its settings


@dataclass(frozen=True, slots=True)
class VolumeProtection:
    """Each time is that of the data in the newest copy of its kind, or 0 if none is known."""

    volume_id: int
    name: str
    pool: str
    claim: str
    state: str  # "unprotected", "failing", "snapshots_only", "pending" or "protected"
    reason: str
    snapshot_at_ms: int
    backup_at_ms: int
    verified_at_ms: int
    standby_at_ms: int
    policies: tuple[str, ...]
    schedules: tuple[str, ...]  # its own
    mirror: str
    is_standby: bool


@dataclass(frozen=True, slots=True)
class ProtectionPage:
    volumes: tuple[VolumeProtection, ...]
    counts: Mapping[str, int]  # by state, of all pages
    now_ms: int  # on the leader's clock
    next: int | None  # `after` of the next page


def policy_trouble(message: pb.PolicyTrouble) -> PolicyTrouble:
    return PolicyTrouble(message.kind, message.volume_count, (*message.volumes,), message.reason)


def policy_info(message: pb.Policy) -> PolicyInfo:
    daily = re.fullmatch(r"([0-9]+) ([0-9]+) \* \* \*", message.cron)
    return record_from(
        PolicyInfo,
        message,
        pools=tuple(message.selector.pools),
        namespaces=tuple(message.selector.namespaces),
        labels=tuple(message.selector.labels),
        at=f"{int(daily[2]):02}:{int(daily[1]):02}" if daily else "",
        every_seconds=0 if message.cron else message.every_seconds,
        backup=backup_plan(message.backup, message.every_seconds, 0, message.keep),
        troubles=tuple(map(policy_trouble, message.troubles)),
        deletions=deletions(message.deletions),
    )


def protection_page(message: pb.ProtectionList) -> ProtectionPage:
    rows = tuple(record_from(VolumeProtection, each) for each in message.volumes)
    return ProtectionPage(rows, dict(message.counts), message.now_ms, message.next or None)
