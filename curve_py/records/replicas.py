"""Copysets, their replicas, and the moves of replicas between chunkservers."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.base.types import copyset_text, uuid_text
from curve_py.proto import common_pb2 as common
from curve_py.proto import meta_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.chunkservers import CHUNKSERVER_STATES
from curve_py.records.transfers import TransferInfo, transfer_info


@dataclass(frozen=True, slots=True)
class ReplicaInfo:
    store_id: str
    data_address: str
    state: str  # of its chunkserver
    role: str  # leader, follower, candidate, learner, syncing; unknown when not reported
    term: int
    commit_index: int
    applied_index: int
    last_index: int
    lag_entries: int  # as the leader sees it


@dataclass(frozen=True, slots=True)
class CopysetInfo:
    copyset_id: int
    name: str  # pool.index
    leader_store_id: str  # "" when unknown
    leader_address: str
    preferred_store_id: str
    term: int
    replicas: tuple[ReplicaInfo, ...]

    @property
    def lag_entries(self) -> int:
        """The largest lag of a replica."""
        return max((replica.lag_entries for replica in self.replicas), default=0)


@dataclass(frozen=True, slots=True)
class LostMajority:
    """A copyset whose majority was on chunkservers that were removed, and that has no leader."""

    copyset_id: int
    name: str  # pool.index
    lost_store_ids: tuple[str, ...]
    left_store_ids: tuple[str, ...]
    under_way: bool  # its forced reconfiguration has been ordered
    waits_for: str  # what delays that reconfiguration


@dataclass(frozen=True, slots=True)
class RecoveryInfo:
    """The progress of all replica moves together."""

    running: int
    queued: int  # kept waiting by the limits
    left_bytes: int
    bytes_per_second: int  # measured over the last half minute
    seconds_left: int | None  # None: not known
    notes: tuple[str, ...]  # the moves that are needed but not possible


@dataclass(frozen=True, slots=True)
class TaskInfo:
    """A replica that goes, or has gone, from one chunkserver to another. The source is empty if
    a replica is added, and the target if one is dropped.
    """

    task_id: int
    copyset: str  # pool.index
    source_store_id: str
    source_address: str
    target_store_id: str
    target_address: str
    reason: str  # return, replace, drain, count, space, domain, class, balance
    why: str
    step: str  # demote, join, fill, remove, cancel; of an ended one: done, cancelled
    size_bytes: int
    done_bytes: int
    started_at_ms: int
    ended_at_ms: int  # 0: it runs
    cancelled: str  # why it was given up
    seconds_left: int | None
    waits_for: str  # what delays its step, or ""


@dataclass(frozen=True, slots=True)
class PassInfo:
    """What a pass of the scheduler decided."""

    at_ms: int
    decisions: tuple[str, ...]
    notes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class TaskList:
    running: tuple[TaskInfo, ...]
    ended: tuple[TaskInfo, ...]  # the last ones, oldest first
    passes: tuple[PassInfo, ...]  # oldest first
    progress: RecoveryInfo
    transfers: tuple[TransferInfo, ...] = ()  # backups and loads, unfinished or recent


def copyset_info(message: pb.Copyset) -> CopysetInfo:
    replicas = tuple(_replica_info(replica) for replica in message.replicas)
    leader = uuid_text(message.leader_store_id)
    address = next((r.data_address for r in replicas if r.store_id == leader), "")
    return CopysetInfo(
        message.id,
        copyset_text(message.id),
        leader,
        address,
        uuid_text(message.preferred_leader),
        message.term,
        replicas,
    )


def lost_majority(message: pb.LostMajority) -> LostMajority:
    return LostMajority(
        message.copyset_id,
        copyset_text(message.copyset_id),
        tuple(uuid_text(store) for store in message.lost_store_ids),
        tuple(uuid_text(store) for store in message.left_store_ids),
        message.under_way,
        message.waits_for,
    )


def _replica_info(message: pb.CopysetReplica) -> ReplicaInfo:
    report = message.report
    role = "unknown"
    if message.HasField("report"):
        role = common.ReplicaRole.Name(report.role).removeprefix("REPLICA_ROLE_").lower()
    if role == "leader" and message.state != pb.CHUNKSERVER_STATE_UP:
        role = "unknown"  # its last report is out of date
    return record_from(
        ReplicaInfo,
        report,
        store_id=uuid_text(message.store_id),
        data_address=message.data_address,
        state=CHUNKSERVER_STATES.get(message.state, "unknown"),
        role=role,
        lag_entries=message.lag_entries,
    )


def recovery_info(message: pb.RecoveryProgress) -> RecoveryInfo:
    return record_from(
        RecoveryInfo,
        message,
        seconds_left=message.seconds_left if message.HasField("seconds_left") else None,
    )


def task_list(message: pb.ListTasksResponse) -> TaskList:
    return TaskList(
        running=tuple(_task_info(task) for task in message.running),
        ended=tuple(_task_info(task) for task in message.ended),
        passes=tuple(
            PassInfo(each.at_ms, tuple(each.decisions), tuple(each.notes))
            for each in message.passes
        ),
        progress=recovery_info(message.progress),
        transfers=tuple(map(transfer_info, message.transfers)),
    )


def _task_info(message: pb.Task) -> TaskInfo:
    if message.ended_at_ms:
        step = "cancelled" if message.cancelled else "done"
    else:
        step = pb.MoveStep.Name(message.step).removeprefix("MOVE_STEP_").lower()
    return record_from(
        TaskInfo,
        message,
        task_id=message.id,
        copyset=copyset_text(message.copyset_id),
        source_store_id=uuid_text(message.source),
        target_store_id=uuid_text(message.target),
        reason=pb.MoveReason.Name(message.reason).removeprefix("MOVE_REASON_").lower(),
        step=step,
        seconds_left=message.seconds_left if message.HasField("seconds_left") else None,
    )
