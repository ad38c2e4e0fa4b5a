"""Reads and deletes the metaservers' records of snapshots, and describes them to Kubernetes.

Invariant: a CSI id finds a snapshot or a volume only if the UUID matches, so an id of another
cluster finds nothing. The id of a backup finds only the snapshot that this driver took for it.
Every coroutine raises CsiError and CurveError. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib

from csi_driver.failures import invalid, not_found
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import (
    BackupHandle,
    Handle,
    ShareHandle,
    SnapshotHandle,
    parse_backup_handle,
    parse_handle,
    parse_share_handle,
    parse_snapshot_handle,
)
from csi_driver.request.volume_request import LABEL_NAME
from curve_py.base.command_text import command_text
from curve_py.base.types import CSI_BACKUP_LABEL
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import snapshot_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

GROUP_PREFIX = "curve-group-"  # the CSI id of a group is this and the group's name
LABEL_BACKUP = CSI_BACKUP_LABEL
_OWN_HOLDER_END = " curve-csi"


async def find_volume(
    client: AsyncMetaClient, handle: Handle | ShareHandle
) -> meta_pb2.Volume | None:
    """None if it is gone, or if the id has the number of a snapshot."""
    request = meta_pb2.GetVolumeRequest(volume_id=handle.volume_id)
    try:
        volume: meta_pb2.Volume = await client.call("GetVolume", request)
    except (NotFoundError, InvalidError):
        return None
    return volume if volume.uuid == handle.uuid and not volume.is_snapshot else None


async def need_source_volume(client: AsyncMetaClient, volume_id: str) -> meta_pb2.Volume:
    """The volume or whole share with this CSI id, of which a snapshot or a clone is to be taken."""
    share = parse_share_handle(volume_id)
    handle = share or parse_handle(volume_id)
    volume = await find_volume(client, handle) if handle else None
    if volume is None or volume.is_share != (share is not None):
        raise not_found(f"There is no volume {volume_id} in this cluster.")
    if share and share.directory_id:
        raise invalid(
            f"This claim is a directory of share '{volume.name}', and only whole volumes have "
            "snapshots and clones. "
            + command_text(
                "Run `curve snapshot create {}@NAME` for all its directories, or use a "
                "StorageClass without the parameter 'share'.",
                volume.name,
            )
        )
    return volume


async def find_snapshot(client: AsyncMetaClient, snapshot_id: str) -> pb.Snapshot | None:
    """Finds a snapshot by its CSI id, which may be that of its backup."""
    if backup := parse_backup_handle(snapshot_id):
        snapshot = await snapshot_named(client, backup.name)
        return snapshot if snapshot and snapshot.labels.get(LABEL_BACKUP) == backup.url else None
    handle = parse_snapshot_handle(snapshot_id)
    if handle is None:
        return None
    snapshot = await _get_snapshot(client, pb.GetSnapshotRequest(snapshot_id=handle.snapshot_id))
    if snapshot is None or snapshot.uuid != handle.uuid:
        return None
    return snapshot if handle.created_at_ms in (0, snapshot.created_at_ms) else None


async def snapshot_named(client: AsyncMetaClient, name: str) -> pb.Snapshot | None:
    return await _get_snapshot(client, pb.GetSnapshotRequest(name=name))


async def _get_snapshot(
    client: AsyncMetaClient, request: pb.GetSnapshotRequest
) -> pb.Snapshot | None:
    try:
        snapshot: pb.Snapshot = await client.call("GetSnapshot", request)
    except (NotFoundError, InvalidError):
        return None
    return snapshot


async def need_snapshot(client: AsyncMetaClient, snapshot_id: str) -> pb.Snapshot:
    if not snapshot_id:
        raise invalid("The request names no snapshot.")
    snapshot = await find_snapshot(client, snapshot_id)
    if snapshot is None:
        raise not_found(f"There is no snapshot {snapshot_id} in this cluster.")
    return snapshot


async def list_snapshots(
    client: AsyncMetaClient, *, volume_id: int = 0, short_name: str = "", group: str = ""
) -> list[pb.Snapshot]:
    """All that match, in the order of their ids."""
    found: list[pb.Snapshot] = []
    while True:
        request = pb.ListSnapshotsRequest(
            volume_id=volume_id,
            short_name=short_name,
            group=group,
            after_id=found[-1].id if found else 0,
        )
        page = await client.call("ListSnapshots", request)
        found += page.snapshots
        if not page.more:
            return found


async def delete_snapshot(client: AsyncMetaClient, snapshot: pb.Snapshot) -> None:
    """Refused while a user has it attached. The driver's own attachments (metadata.py) do not
    count, because a driver that was killed has left them for good.
    """
    request = pb.DeleteSnapshotRequest(snapshot_id=snapshot.id)
    with contextlib.suppress(NotFoundError):
        if snapshot.attachment_count:
            view = await client.call("GetVolume", meta_pb2.GetVolumeRequest(volume_id=snapshot.id))
            are_own = {each.holder.endswith(_OWN_HOLDER_END) for each in view.attachments}
            request.force = are_own == {True} and not view.is_exported
        await client.call("DeleteSnapshot", request)


def id_of(snapshot: pb.Snapshot) -> str:
    if LABEL_NAME in snapshot.labels and (url := snapshot.labels.get(LABEL_BACKUP)):
        return str(BackupHandle(url, snapshot.name))
    return str(SnapshotHandle(snapshot.id, snapshot.uuid, snapshot.created_at_ms))


def group_id_of(snapshot: pb.Snapshot) -> str:
    """Empty unless this driver took it in a group. Kubernetes never deletes a snapshot with a group
    id by itself, so a snapshot of another group would stay for ever once it is imported.
    """
    is_ours = snapshot.group and LABEL_NAME in snapshot.labels
    return GROUP_PREFIX + snapshot.group if is_ours else ""


def describe_snapshot(snapshot: pb.Snapshot, source_volume_id: str) -> csi.Snapshot:
    source = parse_handle(source_volume_id)
    described = csi.Snapshot(
        snapshot_id=id_of(snapshot),
        source_volume_id=source_volume_id,
        # Kubernetes refuses to restore it into a smaller claim.
        size_bytes=snapshot.size_bytes - (source.header_bytes if source else 0),
        ready_to_use=not snapshot.damaged,
        group_snapshot_id=group_id_of(snapshot),
    )
    described.creation_time.FromMilliseconds(snapshot.created_at_ms)
    return described
