"""The routes for snapshots (VOLUME@NAME) and their groups. Thread: the asyncio loop."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Literal

from pydantic import Field

from curve_py.client.pools.operations import selection
from curve_py.client.snapshots import operations
from curve_py.errors import InvalidError
from curve_py.proto.snapshot_pb2 import ListSnapshotsRequest, SnapshotList
from curve_py.records.snapshots import SnapshotInfo, snapshot_info
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import ClusterById, OfVolume
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Force, Limit, PathName
from metaserver.domain.limits import check_name
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.rpc import matching_ids, snapshot_message
from metaserver.features.volumes.records import Volume, facts_of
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


class NewGroup(shapes.Body):
    snapshots: list[shapes.Name] = Field(min_length=1, examples=[["data@monday", "wal@monday"]])
    name: shapes.Text = Field("", description="By default, a group of several gets a new one.")
    labels: dict[shapes.Text, shapes.Text] = Field(default_factory=dict)


class NewOffer(shapes.Body):
    projects: list[shapes.Name] = Field(min_length=1, description='"*" stands for all projects.')


class OfferWithdrawal(shapes.Body):
    projects: list[shapes.Name] = Field(default_factory=list, description="By default, all.")


@dataclass(frozen=True)
class SnapshotGroup:
    name: str
    snapshots: Sequence[Snapshot]


async def _search(
    state: MetaState, request: ListSnapshotsRequest, pool: str, admits: Callable[[Volume], bool]
) -> SnapshotList:
    """For the filters that ListSnapshots lacks."""
    ids, page = matching_ids(state, request, pool), SnapshotList()
    async for snapshot_id in in_slices(ids[bisect_right(ids, request.after_id) :]):
        if (each := state.volumes.get(snapshot_id)) and admits(each):
            if len(page.snapshots) == request.limit:
                page.more = True
                break
            page.snapshots.append(snapshot_message(state, each, None))
    return page


def _rank(state: MetaState, snapshot: Volume, sort: str) -> int | str:
    if sort == "name":
        return shapes.name_rank(snapshot.name)
    if sort == "pool":
        return shapes.name_rank(state.pools[snapshot.pool_id].name)
    if sort == "taken":
        return snapshot.created_at_ms
    return snapshot.size_bytes if sort == "size" else snapshot.volume_id


async def _sorted_ids(
    state: MetaState,
    ids: Sequence[int],
    admits: Callable[[Volume], bool],
    sort: str,
    descending: bool,
) -> list[int]:
    ranked = []
    async for snapshot_id in in_slices(ids):
        if (each := state.volumes.get(snapshot_id)) and admits(each):
            ranked.append((_rank(state, each, sort), snapshot_id))
    ranked.sort(key=itemgetter(0), reverse=descending)
    return [snapshot_id for _, snapshot_id in ranked]


@router.get("")
@needs("ListSnapshots")
async def list_snapshots(
    cluster: Cluster,
    volume: Filter = "",
    volume_id: OfVolume = 0,
    volume_deleted: bool = False,
    group: Filter = "",
    pool: shapes.OfPool = "",
    label: shapes.WithLabels = (),
    sort: Literal["id", "name", "pool", "size", "taken"] = "id",
    descending: bool = False,
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> SnapshotPage:
    """The snapshots of one volume, of deleted ones or of all. `sort` pages as for volumes."""
    wanted = await cluster.run(selection(pool, label))
    request = operations.list_request(volume, group)
    request.volume_id, request.after_id, request.limit = volume_id, after, limit
    is_sorted = sort != "id" or descending
    is_search = volume_deleted or pool or label or is_sorted
    if volume or volume_id or not is_search:  # the leader refuses a volume outside the key's pool
        page = await cluster.client.call("ListSnapshots", request)
    if is_search:
        state = await cluster.current_state()

        def admits(snapshot: Volume) -> bool:
            if volume_deleted and state.find_volume("", facts_of(snapshot).volume_id):
                return False
            return wanted.admits_labels(dict(snapshot.labels))

        if is_sorted:
            ids = matching_ids(state, request, pool)
            ids = await _sorted_ids(state, ids, admits, sort, descending)
            shown, following = shapes.page_of(ids, after, limit)
            found = filter(None, map(state.volumes.get, shown))
            infos = (snapshot_info(snapshot_message(state, each, None)) for each in found)
            return SnapshotPage([shapes.extended(Snapshot, each) for each in infos], next=following)
        page = await _search(state, request, pool, admits)
    snapshots = [shapes.extended(Snapshot, snapshot_info(each)) for each in page.snapshots]
    return SnapshotPage(snapshots, next=snapshots[-1].snapshot_id if page.more else None)


@router.post("", status_code=201)
@needs("CreateSnapshots")
async def create_snapshot(cluster: ClusterById, body: NewSnapshot) -> Snapshot:
    # `create` would take a name with a space or a comma for a list of names.
    _, _, short_name = body.name.partition("@")
    if short_name and (complaint := check_name(short_name, "snapshot")):
        raise InvalidError(complaint, "Choose another name.")
    operations.split_name(body.name)
    (taken,) = await cluster.run(operations.create([body.name], "", body.labels))
    return shapes.extended(Snapshot, taken)


@router.post("/groups", status_code=201)
@needs("CreateSnapshots")
async def create_snapshot_group(cluster: Cluster, body: NewGroup) -> SnapshotGroup:
    """Takes all at one point in time, or none."""
    taken = await cluster.run(operations.create(body.snapshots, body.name, body.labels))
    return SnapshotGroup(taken[0].group, [shapes.extended(Snapshot, each) for each in taken])


@router.get("/{name}")
@needs("GetSnapshot")
async def get_snapshot(cluster: Cluster, name: PathName) -> Snapshot:
    """Also asks the chunkservers how much space its deletion would free."""
    return shapes.extended(Snapshot, await cluster.run(operations.get(name, with_space=True)))


@router.delete("/{name}", status_code=204)
@needs("DeleteSnapshot")
async def delete_snapshot(cluster: ClusterById, name: PathName, force: Force = False) -> None:
    await cluster.run(operations.delete(name, force))


@router.post("/{name}/offer")
@needs("UpdateOffers")
async def offer_snapshot(cluster: ClusterById, name: PathName, body: NewOffer) -> Snapshot:
    """Lets these projects clone it too."""
    return shapes.extended(Snapshot, await cluster.run(operations.offer(name, body.projects)))


@router.post("/{name}/withdraw")
@needs("UpdateOffers")
async def withdraw_snapshot(
    cluster: ClusterById, name: PathName, body: OfferWithdrawal
) -> Snapshot:
    """Ends offers. The clones keep their data."""
    withdrawal = operations.withdraw(name, body.projects or None)
    return shapes.extended(Snapshot, await cluster.run(withdrawal))
