"""Snapshots and schedules, from domain records to published messages and back. Pure, any thread."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from curve_py.durations import format_duration
from curve_py.proto import snapshot_pb2 as pb
from curve_py.proto.transfer_pb2 import BackupTarget
from curve_py.types import volume_uuid
from metaserver.domain.entities import COPY_HOLDER, Schedule, Volume
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import Remote
from metaserver.domain.volume_snapshots import facts_of
from metaserver.entrypoints.convert_transfers import target_message

_TROUBLES_MAX = 20  # of each kind in the status of the cluster


def schedules_of(
    messages: Iterable[pb.SnapshotSchedule], remote_of: Callable[[BackupTarget], Remote]
) -> tuple[Schedule, ...]:
    return tuple(
        Schedule(
            each.name or format_duration(each.every_seconds),
            each.every_seconds,
            each.keep,
            backup=remote_of(each.backup) if each.HasField("backup") else None,
        )
        for each in messages
    )


def schedule_message(state: MetaState, schedule: Schedule) -> pb.SnapshotSchedule:
    return pb.SnapshotSchedule(
        name=schedule.name,
        every_seconds=schedule.every_seconds,
        keep=schedule.keep,
        next_at_ms=schedule.next_at_ms,
        failure=schedule.failure,
        backup=target_message(state, schedule.backup) if schedule.backup else None,
        backed_up_at_ms=schedule.backed_up_at_ms,
    )


def snapshot_message(state: MetaState, snapshot: Volume, freed_bytes: int | None) -> pb.Snapshot:
    facts = facts_of(snapshot)
    assert state.cluster is not None
    return pb.Snapshot(
        id=snapshot.volume_id,
        name=snapshot.name,
        volume_id=facts.volume_id,
        volume_deleted=state.find_volume("", facts.volume_id) is None,
        uuid=volume_uuid(state.cluster.cluster_id, snapshot.volume_id),
        pool_name=state.pools[snapshot.pool_id].name,
        size_bytes=snapshot.size_bytes,
        created_at_ms=snapshot.created_at_ms,
        labels=dict(snapshot.labels),
        group=facts.group,
        schedule=facts.schedule,
        of_share=facts.share is not None,
        clone_count=state.snapshots.clone_counts[snapshot.volume_id],
        attachment_count=sum(each.holder != COPY_HOLDER for each in snapshot.attachments),
        damaged=facts.damaged,
        nonce=facts.nonce,
        freed_bytes=freed_bytes,
        volume_uuid=volume_uuid(state.cluster.cluster_id, facts.volume_id),
    )


def summary_message(state: MetaState) -> pb.SnapshotSummary:
    index, volumes = state.snapshots, state.volumes
    failed = [
        pb.FailedSchedule(volume_name=volumes[i].name, schedule=schedule_message(state, schedule))
        for i in sorted(index.failing)[:_TROUBLES_MAX]
        for schedule in volumes[i].schedules
        if schedule.failure
    ]
    return pb.SnapshotSummary(
        snapshot_count=len(index.listed_ids),
        damaged_count=len(index.damaged),
        damaged_names=[volumes[i].name for i in sorted(index.damaged)[:_TROUBLES_MAX]],
        failed_schedules=failed[:_TROUBLES_MAX],
    )
