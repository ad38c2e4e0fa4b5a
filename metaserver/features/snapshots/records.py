"""The records of snapshots, schedules and layers."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.types import POLICY_MARK
from metaserver.domain.log_version import LOG_0_4, LOG_0_5, LOG_0_7, since
from metaserver.features.shares.records import Share
from metaserver.features.transfers.records import Remote

COPY_HOLDER = "the metaserver, which copies an image"


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class Offer:
    """Lets a project clone a snapshot (domain/offers.py)."""

    project: str  # or ALL_PROJECTS
    # Tells the project from a later one of its name. -1: there was no such project.
    project_created_at_ms: int = -1


@since(LOG_0_7, "offers")
@dataclass(frozen=True, slots=True)
class Snapshot:
    """What makes a volume record a snapshot. The record has the name VOLUME@NAME."""

    volume_id: int  # the volume that it was taken of, which may be deleted by now
    serial: int  # the serial number of the cut that took it
    attempt: int = 0  # not 0: it is pending, and only the leader that takes it sees it
    group: str = ""
    schedule: str = ""
    damaged: bool = False  # a forced reconfiguration lost a part of it
    share: Share | None = None  # the directories, if the volume is a share
    # A hidden snapshot notes its volume's next epoch here, if no client could write at the cut.
    # While the volume still has that next epoch, it has not changed, and clones can reuse the
    # snapshot.
    idle_epoch: int = 0
    # A snapshot that a schedule backs up gets a random number, which differs in a copy of the
    # cluster.
    nonce: int = 0
    # While the snapshot is pending, this is the token of the mirror that takes it.
    token: int = 0
    offers: tuple[Offer, ...] = ()  # by project


@since(LOG_0_5, "ended_backup")
@since(LOG_0_4, "revision", "run", "verified_at_ms", "verify_failure")
@dataclass(frozen=True, slots=True)
class Schedule:
    name: str
    every_seconds: int
    keep: int
    next_at_ms: int = 0
    failure: str = ""  # why the last run failed
    backup: Remote | None = None  # where its snapshots are backed up
    backups_since_ms: int = 0
    backed_up_at_ms: int = 0
    backed_up_id: int = 0  # this snapshot stays, so that the next backup is incremental
    # Only if a policy has given it:
    # The policy's revision that these fields reflect. With 0, the schedule skips the present run.
    revision: int = 0
    run: int = 0  # the serial of the last run that it has done, in place of `next_at_ms`
    verified_at_ms: int = 0  # when the last backup that passed was begun
    verify_failure: str = ""
    # Only of a volume's own schedule without `backup`: the settings with which its backups return.
    ended_backup: Remote | None = None

    @property
    def policy(self) -> str:
        return self.name.removeprefix(POLICY_MARK) if self.name.startswith(POLICY_MARK) else ""

    @property
    def unsaved_since_ms(self) -> int:
        return max(self.backed_up_at_ms, self.backups_since_ms)

    @property
    def overdue_after_ms(self) -> int:
        """Unless a policy has given it."""
        return self.unsaved_since_ms + 2000 * self.every_seconds


@dataclass(frozen=True, slots=True)
class Layer:
    """A volume or a snapshot in the tree of domain/lineage.py."""

    layer_id: int  # the id of that volume or snapshot
    volume_id: int  # the volume that wrote the layer
    parent_id: int
    deleted: bool = False  # a deleted snapshot that several children still read from


@dataclass(frozen=True, slots=True)
class SnapshotsTaken:
    snapshot_ids: tuple[int, ...]  # in the order of the request
