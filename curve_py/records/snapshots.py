"""Snapshots and their schedules."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from curve_py.base.types import POLICY_MARK
from curve_py.proto import snapshot_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.transfers import BackupPlan, Deletions, backup_plan, deletions


@dataclass(frozen=True, slots=True)
class SnapshotInfo:
    snapshot_id: int
    name: str  # VOLUME@NAME
    volume_id: int
    volume_deleted: bool  # a snapshot outlives its volume
    uuid: str
    pool: str
    size_bytes: int  # of the volume when the snapshot was taken
    created_at_ms: int
    labels: Mapping[str, str]
    group: str  # the same for snapshots that were taken together; "": it is in no group
    schedule: str  # that took it and will delete it; "": it was taken by hand
    of_share: bool
    clone_count: int  # clones that are not flattened
    attachment_count: int
    damaged: bool  # a forced reconfiguration lost a part of it, so it can only be deleted
    # On one replica, by deleting it. None: it was not asked for, or a copyset did not answer.
    freed_bytes: int | None
    lost_at_ms: int = 0  # not 0: it may lack writes, whose loss was accepted at that time
    offered_to: tuple[str, ...] = ()  # the projects that may clone it; "*" stands for all

    @property
    def volume(self) -> str:
        """The name that the volume had."""
        return self.name.partition("@")[0]


@dataclass(frozen=True, slots=True)
class OfferInfo:
    """A snapshot that a project may clone, although it belongs to another owner."""

    snapshot_id: int
    name: str  # VOLUME@NAME
    pool: str
    size_bytes: int
    created_at_ms: int


@dataclass(frozen=True, slots=True)
class ScheduleInfo:
    """Takes a snapshot of a volume at an interval, and deletes the oldest that it has taken."""

    name: str
    every_seconds: int
    keep: int
    next_at_ms: int
    failure: str  # why the last attempt failed; "": it did not
    backup: BackupPlan | None = None
    policy: str = ""  # that has given it; `every_seconds` is then the longest time between runs
    deletions: Deletions | None = None  # only in the answer to a change


def is_snapshot_name(name: str) -> bool:
    """Whether the name has the form VOLUME@NAME. No volume's name has an "@"."""
    return "@" in name


def snapshot_info(message: pb.Snapshot) -> SnapshotInfo:
    return record_from(
        SnapshotInfo,
        message,
        snapshot_id=message.id,
        pool=message.pool_name,
        freed_bytes=message.freed_bytes if message.HasField("freed_bytes") else None,
    )


def offer_info(message: pb.OfferedSnapshot) -> OfferInfo:
    return record_from(OfferInfo, message, snapshot_id=message.id, pool=message.pool_name)


def schedule_info(message: pb.SnapshotSchedule) -> ScheduleInfo:
    return record_from(
        ScheduleInfo,
        message,
        backup=backup_plan(
            message.backup, message.every_seconds, message.backed_up_at_ms, message.keep
        ),
        policy=message.name.partition(POLICY_MARK)[2],
        deletions=deletions(message.deletions),
    )
