"""The routes for snapshots, whose names are VOLUME@NAME. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pydantic import Field

from curve_py.client.snapshots import operations
from curve_py.proto.snapshot_pb2 import ListSnapshotsRequest
from curve_py.records.snapshots import SnapshotInfo, snapshot_info
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import ClusterById
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Force, Limit, PathName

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


@router.get("")
@needs("ListSnapshots")
async def list_snapshots(
    cluster: Cluster, volume: Filter = "", after: After = 0, limit: Limit = PAGE_DEFAULT
) -> SnapshotPage:
    """The snapshots of one volume or of all, in order of id."""
    request = ListSnapshotsRequest(volume_name=volume, after_id=after, limit=limit)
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
