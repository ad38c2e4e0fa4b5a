"""The routes for snapshots, whose names are VOLUME@NAME. Thread: the asyncio loop."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import dataclass

from pydantic import Field

from curve_py.client.snapshots import operations
from curve_py.proto.snapshot_pb2 import ListSnapshotsRequest, SnapshotList
from curve_py.records.snapshots import SnapshotInfo, snapshot_info
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import ClusterById, OfVolume
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Force, Limit, PathName
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.rpc import matching_ids, snapshot_message
from metaserver.service.passes import in_slices

router = api_router("/snapshots", tag="snapshots")


@dataclass(frozen=True)
class Snapshot(SnapshotInfo):
    volume: str = ""


@dataclass(frozen=True)
class SnapshotPage(shapes.Page):
    snapshots: Sequence[Snapshot]


class NewSnapshot(shapes.Body):
    name: shapes.Name = Field(examples=["data@monday"])
    labels: dict[shapes.Text, shapes.Text] = Field(default_factory=dict)


async def _of_deleted_volumes(state: MetaState, request: ListSnapshotsRequest) -> SnapshotList:
    ids, page = matching_ids(state, request), SnapshotList()
    async for snapshot_id in in_slices(ids[bisect_right(ids, request.after_id) :]):
        each = state.volumes.get(snapshot_id)
        if each and each.snapshot and not state.find_volume("", each.snapshot.volume_id):
            if len(page.snapshots) == request.limit:
                page.more = True
                break
            page.snapshots.append(snapshot_message(state, each, None))
    return page


@router.get("")
@needs("ListSnapshots")
async def list_snapshots(
    cluster: Cluster,
    volume: Filter = "",
    volume_id: OfVolume = 0,
    volume_deleted: bool = False,
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> SnapshotPage:
    """The snapshots of one volume, of deleted ones or of all, in order of id."""
    request = ListSnapshotsRequest(
        volume_name=volume, volume_id=volume_id, after_id=after, limit=limit
    )
    if volume_deleted:
        page = await _of_deleted_volumes(await cluster.current_state(), request)
    else:
        page = await cluster.client.call("ListSnapshots", request)
    snapshots = [shapes.extended(Snapshot, snapshot_info(each)) for each in page.snapshots]
    return SnapshotPage(snapshots, next=snapshots[-1].snapshot_id if page.more else None)


@router.post("", status_code=201)
@needs("CreateSnapshots")
async def create_snapshot(cluster: ClusterById, body: NewSnapshot) -> Snapshot:
    operations.split_name(body.name)  # `create` would also take a list of names
    (taken,) = await cluster.run(operations.create([body.name], "", body.labels))
    return shapes.extended(Snapshot, taken)


@router.get("/{name}")
@needs("GetSnapshot")
async def get_snapshot(cluster: Cluster, name: PathName) -> Snapshot:
    """Also asks the chunkservers how much space its deletion would free."""
    return shapes.extended(Snapshot, await cluster.run(operations.get(name, with_space=True)))


@router.delete("/{name}", status_code=204)
@needs("DeleteSnapshot")
async def delete_snapshot(cluster: ClusterById, name: PathName, force: Force = False) -> None:
    await cluster.run(operations.delete(name, force))
