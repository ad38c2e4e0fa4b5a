"""When the leader counts the used space, and what it then refuses. tests/cluster has real data."""

import asyncio
from types import SimpleNamespace

import pytest
from harness.models.native import FakeStore
from harness.models.snapshot_leader import Layers

from curve_py.errors import NoSpaceError
from curve_py.proto import meta_pb2, project_pb2, snapshot_pb2
from metaserver.adapters.survey_gateway import GrpcSurveyGateway
from metaserver.features.projects import usage

MIB = 1 << 20
SIZE = 32 * MIB
COPYSETS = 8


@pytest.fixture
def stores(monkeypatch):
    """`used` has the total bytes by volume id, of which SIZE at most are the volume's own."""
    stores = SimpleNamespace(used={}, asked=0)

    def count_space(store, copyset_id):
        stores.asked += 1
        owners = {}
        for volume_id, total in stores.used.items():
            own = min(total, SIZE) // COPYSETS
            owners[volume_id] = total // COPYSETS, own, 0, own, own
        yield 0, owners

    monkeypatch.setattr(FakeStore, "count_space", count_space)
    layers = Layers(SimpleNamespace(ill=()))
    for call in ("change_layers", "freed_bytes"):
        monkeypatch.setattr(GrpcSurveyGateway, call, staticmethod(getattr(layers, call)))
    return stores


async def put_project(cluster, name, create=True, **settings):
    request = project_pb2.PutProjectRequest(name=name, create=create, settings=settings)
    await cluster.call("PutProject", request)


async def shop(cluster, quota_bytes):
    await cluster.ready(COPYSETS)
    await asyncio.sleep(3)  # for a heartbeat with the new replicas
    await put_project(cluster, "shop", used_quota_bytes=quota_bytes)
    return (await cluster.create("shop.db", SIZE)).id


async def take(cluster, name):
    new = {"volume_name": "shop.db", "name": name}
    await cluster.call("CreateSnapshots", snapshot_pb2.CreateSnapshotsRequest(snapshots=[new]))


async def snapshot_ids(cluster):
    listed = await cluster.call("ListSnapshots", snapshot_pb2.ListSnapshotsRequest())
    return [each.id for each in listed.snapshots]


async def test_nothing_is_counted_without_projects_or_quotas(cluster, stores):
    await cluster.ready()
    await cluster.create("shop.db")
    await take(cluster, "a")
    await cluster.call("ListProjects", project_pb2.ListProjectsRequest())
    await asyncio.sleep(30)
    assert stores.asked == 0


async def test_a_project_far_from_its_quota_waits_for_no_count(cluster, stores):
    await shop(cluster, 100 * SIZE)
    before = stores.asked
    await take(cluster, "a")
    assert stores.asked == before


@pytest.mark.parametrize("count_seconds", [0, 3])
async def test_each_decision_near_the_quota_sees_the_present_use(
    cluster, stores, monkeypatch, count_seconds
):
    count_pool = usage.count_pool

    async def slowly(*arguments):
        await asyncio.sleep(count_seconds)
        return await count_pool(*arguments)

    monkeypatch.setattr(usage, "count_pool", slowly)
    volume_id = await shop(cluster, SIZE + MIB)
    await take(cluster, "a")
    stores.used[volume_id] = 2 * SIZE
    with pytest.raises(NoSpaceError, match="Project 'shop'"):
        await take(cluster, "b")
    with pytest.raises(NoSpaceError):
        await cluster.create("shop.new", SIZE)
    await cluster.create("other")
    stores.used[volume_id] = SIZE
    await asyncio.sleep(2 * count_seconds)
    await take(cluster, "b")


async def test_a_store_that_is_down_delays_no_decision_for_ever(cluster, stores):
    volume_id = await shop(cluster, SIZE)
    stores.used[volume_id] = SIZE
    await cluster.stop(cluster.stores[0])
    with pytest.raises(NoSpaceError):
        await cluster.create("shop.new", SIZE)
    stores.used.clear()
    await cluster.create("shop.new", SIZE)


async def test_the_use_shows_in_the_project_the_status_and_the_metrics(cluster, stores):
    stores.used[await shop(cluster, SIZE)] = SIZE
    await asyncio.sleep(25)
    (use,) = (await cluster.call("GetProject", project_pb2.ProjectRequest(name="shop"))).use
    assert (use.pool_name, use.used_bytes) == ("default", SIZE)
    status = await cluster.call("GetClusterStatus", meta_pb2.GetClusterStatusRequest())
    assert [(n.kind, n.subject) for n in status.near_limits] == [("project:used-quota", "shop")]
    page = (await cluster.get(0, "/metrics")).text
    assert 'curve_project_used_bytes{pool="default",project="shop"} 3.3554432e+07' in page


async def test_a_schedule_whose_snapshots_fill_the_quota_recovers(cluster, stores):
    volume_id = await shop(cluster, 2 * SIZE)
    schedule = {"every_seconds": 10, "keep": 3}
    request = snapshot_pb2.UpdateSchedulesRequest(name="shop.db", set=[schedule])
    await cluster.call("UpdateSchedules", request)
    await asyncio.sleep(45)
    stores.used[volume_id] = 4 * SIZE
    before = await snapshot_ids(cluster)
    assert len(before) == 3
    seen = []
    for _ in range(90):
        await asyncio.sleep(1)
        if (ids := await snapshot_ids(cluster)) not in seen:
            seen.append(ids)
    assert all(1 <= len(each) <= 3 for each in seen)
    assert seen[1] == before[1:]  # a refused run has displaced the oldest
    assert min(seen[-1]) > max(before)
