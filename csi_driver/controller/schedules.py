"""Gives a new volume the schedules of its StorageClass, and deletes their snapshots with it.

The metaservers take and expire the snapshots. Kubernetes has no objects for them, so they would
otherwise use space for ever after their claim is gone. The same holds for those of policies.
Thread: the asyncio loop.
"""

from __future__ import annotations

from csi_driver.controller.backups import transfers
from csi_driver.controller.snapshots.records import delete_snapshot, list_snapshots
from csi_driver.request.handle import parse_handle, parse_share_handle
from csi_driver.request.schedule_parameters import DELETED_WITH_VOLUME, Schedules
from curve_py.base.types import POLICY_MARK
from curve_py.proto import snapshot_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient


async def set_schedules(client: AsyncMetaClient, volume_id: int, schedules: Schedules) -> None:
    """Can be repeated. Raises CurveError."""
    if schedules.entries:
        request = pb.UpdateSchedulesRequest(volume_id=volume_id, set=schedules.messages())
        await client.call("UpdateSchedules", request)


async def delete_scheduled_snapshots(client: AsyncMetaClient, volume_id: str) -> None:
    """Does nothing while the volume with this CSI id exists. Raises CurveError."""
    share = parse_share_handle(volume_id)
    handle = share or parse_handle(volume_id)
    if handle is None or (share and share.directory_id):
        return
    for snapshot in await list_snapshots(client, volume_id=handle.volume_id):
        is_orphan = snapshot.volume_deleted and snapshot.volume_uuid == handle.uuid
        if is_orphan and snapshot.schedule.startswith((DELETED_WITH_VOLUME, POLICY_MARK)):
            await transfers.cancel(client, snapshot)
            await delete_snapshot(client, snapshot)
