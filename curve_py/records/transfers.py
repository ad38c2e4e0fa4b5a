"""Backups, loads and the schedules of backups."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from curve_py.base.types import POLICY_MARK
from curve_py.proto import transfer_pb2 as pb
from curve_py.records.by_name import record_from


@dataclass(frozen=True, slots=True)
class TransferInfo:
    """A task that copies data out of the cluster, into it, or between its pools."""

    task_id: int
    kind: str  # backup, load, move, flatten, metadata
    state: (
        str  # queued, running, waiting (it has an error, and tries again), failed, done, cancelled
    )
    name: str  # of the snapshot or the volume
    url: str
    schedule: str
    started_at_ms: int
    ended_at_ms: int
    size_bytes: int  # the amount of work; 0: not known yet
    done_bytes: int
    stored_bytes: int  # that a backup has added to the repository
    base: str  # the backup on which an incremental one builds
    worker: str
    error: str
    error_kind: str
    remedy: str
    throttling: str = ""  # of a move that limits its volume's writes: to which rate, and why


OnProgress = Callable[[TransferInfo], None]


@dataclass(frozen=True, slots=True)
class BackupPlan:
    """Where and how a schedule backs up."""

    url: str
    every_seconds: int
    keep: int
    recipient: str  # the public key; "": the backups are not encrypted
    bytes_per_second: int  # 0: no limit
    backed_up_at_ms: int  # 0: no backup has finished yet
    owner: str | None = None  # the key that ordered it; "": the cluster's secret; None: unknown
    paused: bool = False  # that key was revoked


@dataclass(frozen=True, slots=True)
class Deletions:
    """What the next run deletes of the existing copies, after a change of their retention."""

    snapshot_count: int
    backup_count_max: int  # the leader opens no repository, so it knows only a bound
    volume_count: int  # that lose either
    uncounted_volume_count: int  # whose earlier backups were kept by a retention that is not known
    warning: str  # all of that, for people


def deletions(message: pb.Deletions) -> Deletions | None:
    return record_from(Deletions, message) if message.warning else None


@dataclass(frozen=True, slots=True)
class BackupOrder:
    """A schedule that backs up, or an unfinished backup."""

    volume: str  # "": the metadata
    schedule: str  # that takes the backups, unless `task_id` is set
    task_id: int  # of a single backup
    url: str
    key: str  # its owner or, if none is recorded, a revoked key that could have ordered it
    paused: bool

    @property
    def title(self) -> str:
        """Begins a sentence."""
        return order_title(self.volume, self.schedule, self.task_id)


@dataclass(frozen=True, slots=True)
class BackupOrders:
    """The first 200 of some schedules and unfinished backups."""

    orders: tuple[BackupOrder, ...] = ()
    omitted_count: int = 0


def backup_orders(message: pb.BackupOrders) -> BackupOrders:
    orders = (record_from(BackupOrder, each) for each in message.orders)
    return BackupOrders(tuple(orders), message.omitted_count)


def transfer_info(message: pb.Transfer) -> TransferInfo:
    return record_from(TransferInfo, message, task_id=message.id)


def backup_plan(
    target: pb.BackupTarget, every_seconds: int, backed_up_at_ms: int, keep: int = 1
) -> BackupPlan | None:
    """`keep` applies if the target names no number. An empty target gives None."""
    if not target.url:
        return None
    rate = target.bytes_per_second
    return BackupPlan(
        target.url,
        every_seconds,
        target.keep or keep,
        target.recipient,
        rate,
        backed_up_at_ms,
        owner=target.owner if target.HasField("owner") else None,
        paused=target.paused,
    )


def order_title(volume: str, schedule: str, task_id: int) -> str:
    """Names a schedule or an unfinished backup at the start of a sentence."""
    if schedule.startswith(POLICY_MARK):
        return f"Policy '{schedule.removeprefix(POLICY_MARK)}'"
    if not volume:
        return "The schedule of the metadata"
    what = f"Schedule '{schedule}'" if schedule else f"Task {task_id}"
    return f"{what} of volume '{volume}'"
