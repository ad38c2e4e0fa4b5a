"""csi.v1.GroupController: snapshots of several volumes that show one point in time (R15).

A group exists while one of its snapshots does. Its id holds only its name, so the UUIDs in a
request's snapshot ids are what keeps another cluster's request from deleting it. Thread: the
asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from csi_driver.controller.snapshots.listing import describe_snapshots
from csi_driver.controller.snapshots.records import (
    GROUP_PREFIX,
    delete_snapshot,
    find_snapshot,
    id_of,
    list_snapshots,
)
from csi_driver.controller.snapshots.taking import take_snapshots
from csi_driver.failures import CsiError, invalid, not_found
from csi_driver.in_flight import InFlight
from csi_driver.proto import csi_pb2 as csi
from csi_driver.proto.csi_pb2_grpc import GroupControllerServicer
from curve_py.proto import snapshot_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_Rpc = csi.GroupControllerServiceCapability.RPC


class GroupController(GroupControllerServicer):
    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client
        self._in_flight = InFlight()

    async def GroupControllerGetCapabilities(
        self, request: csi.GroupControllerGetCapabilitiesRequest, _: Any
    ) -> csi.GroupControllerGetCapabilitiesResponse:
        response = csi.GroupControllerGetCapabilitiesResponse()
        response.capabilities.add(rpc=_Rpc(type=_Rpc.CREATE_DELETE_GET_VOLUME_GROUP_SNAPSHOT))
        return response

    async def CreateVolumeGroupSnapshot(
        self, request: csi.CreateVolumeGroupSnapshotRequest, _: Any
    ) -> csi.CreateVolumeGroupSnapshotResponse:
        sources = list(dict.fromkeys(request.source_volume_ids))
        async with self._in_flight.holding(f"group {request.name}"):
            members = await take_snapshots(
                self._client, request.name, sources, request.parameters, as_group=True
            )
        group = _describe(members[0].group_snapshot_id, members)
        return csi.CreateVolumeGroupSnapshotResponse(group_snapshot=group)

    async def DeleteVolumeGroupSnapshot(
        self, request: csi.DeleteVolumeGroupSnapshotRequest, _: Any
    ) -> csi.DeleteVolumeGroupSnapshotResponse:
        """The request may name snapshots that an interrupted call has already deleted."""
        async with self._in_flight.holding(request.group_snapshot_id):
            members = await self._members(request.group_snapshot_id)
            given, present = set(request.snapshot_ids), set(map(id_of, members))
            if present - given:
                raise _mismatch(request.group_snapshot_id, members)
            if members:
                for snapshot_id in given - present:
                    if await find_snapshot(self._client, snapshot_id):
                        raise _mismatch(request.group_snapshot_id, members)
            for snapshot in members:
                await delete_snapshot(self._client, snapshot)
        return csi.DeleteVolumeGroupSnapshotResponse()

    async def GetVolumeGroupSnapshot(
        self, request: csi.GetVolumeGroupSnapshotRequest, _: Any
    ) -> csi.GetVolumeGroupSnapshotResponse:
        group_id = request.group_snapshot_id
        members = await self._members(group_id)
        if not members:
            raise not_found(f"There is no group snapshot {group_id} in this cluster.")
        if set(request.snapshot_ids) != set(map(id_of, members)):
            raise _mismatch(group_id, members)
        group = _describe(group_id, await describe_snapshots(self._client, members))
        return csi.GetVolumeGroupSnapshotResponse(group_snapshot=group)

    async def _members(self, group_id: str) -> list[pb.Snapshot]:
        if not group_id:
            raise invalid("The request names no group snapshot.")
        name = group_id.removeprefix(GROUP_PREFIX)
        return [] if name in ("", group_id) else await list_snapshots(self._client, group=name)


def _describe(group_id: str, members: Sequence[csi.Snapshot]) -> csi.VolumeGroupSnapshot:
    return csi.VolumeGroupSnapshot(
        group_snapshot_id=group_id,
        snapshots=members,
        creation_time=members[0].creation_time,
        ready_to_use=all(member.ready_to_use for member in members),
    )


def _mismatch(group_id: str, members: Sequence[pb.Snapshot]) -> CsiError:
    return invalid(
        f"The request's snapshot ids are not those of {group_id}, which has "
        f"{', '.join(map(id_of, members))}."
    )
