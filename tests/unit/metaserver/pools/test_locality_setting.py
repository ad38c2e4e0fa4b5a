"""A pool's locality: its default, its gate, and what it means for volumes that are attached."""

import asyncio

import pytest
from harness.models.metaserver_cluster import CLUSTER
from harness.wait import eventually_async

from curve_py.client.core.attachment import attach
from curve_py.client.core.calls import run_async
from curve_py.client.core.map_watch import watch_map
from curve_py.client.pools import operations
from curve_py.client.status.activity import get_activity
from curve_py.errors import InvalidError, NotFoundError
from curve_py.proto import meta_pb2 as pb


@pytest.fixture
def make_store(make_store):
    class Store(make_store):
        rows = ()

        def take_io_counters(self, **_):
            return {"duration_ns": 10**9, "volumes": self.rows}

    return Store


def create(cluster, name="default", locality=None):
    operation = operations.create_pool(name, 3, 2, "", None, pb.PoolSettings(), locality)
    return run_async(cluster.client, operation)


def update(cluster, locality, name="default"):
    operation = operations.update_pool(name, pb.PoolSettings(), locality=locality)
    return run_async(cluster.client, operation)


@pytest.mark.parametrize(
    ("zones", "hosts", "expected"),
    [("abc", "123", "zone"), ("aab", "123", "host"), ("aaa", "123", "host"), ("aaa", "111", "off")],
)
async def test_a_new_pool_on_several_hosts_has_it_on(cluster, zones, hosts, expected):
    for number, (zone, host) in enumerate(zip(zones, hosts, strict=True), 1):
        cluster.stores.append(cluster.make_store(bytes([number]) * 16, CLUSTER))
        cluster.start_chunkserver(cluster.stores[-1], zone=zone, server=host)
    await asyncio.sleep(3)
    assert (await create(cluster)).locality == expected
    assert (await create(cluster, "other", "off")).locality == "off"


async def test_a_request_is_checked(cluster):
    await cluster.ready()
    with pytest.raises(NotFoundError):
        await update(cluster, "zone", "mistyped")
    with pytest.raises(InvalidError, match="no locality"):
        await update(cluster, "rack")
    assert (await update(cluster, " Zone")).locality == "zone"
    assert (await create(cluster, "new")).locality == "host"


async def test_the_activity_has_the_share_of_near_requests(cluster):
    await cluster.ready()
    await cluster.create("v")
    made = (await cluster.attach("v", host="server-0")).attachment
    row = {"volume_id": made.volume_id, "epoch": made.epoch}
    cluster.stores[0].rows, cluster.stores[1].rows = [row | {"reads": 3}], [row | {"writes": 1}]
    seen = await run_async(cluster.client, get_activity((), 10))
    assert seen.total.near_percent == seen.volumes[0].rates.near_percent == 75
    assert [each.rates.near_percent for each in seen.stores] == [100, 0, None]


@pytest.mark.parametrize(
    ("named", "expected"),
    [
        ({"host": "h", "zone": "z"}, ("h", "z")),
        ({"node_id": "server-1"}, ("server-1", "default")),
        ({}, ("", "")),
    ],
)
async def test_an_attachment_of_an_old_release_is_located(cluster, monkeypatch, named, expected):
    async def place():
        (found,) = (await cluster.call("GetVolume", pb.GetVolumeRequest(name="v"))).attachments
        return found.host, found.zone

    await cluster.ready()
    await cluster.create("v")
    request = pb.AttachVolumeRequest(
        name="v", holder="t", mode=pb.ATTACH_MODE_EXCLUSIVE, steal=True, **named
    )
    await update(cluster, "off")
    with monkeypatch.context() as older:
        older.setattr("metaserver.features.attachments.rpc.place_of", lambda *_: ("", ""))
        attached, maps = await run_async(cluster.client, attach(request)), []
    watch = asyncio.create_task(watch_map(cluster.client, attached, maps.append, pytest.fail))
    await asyncio.sleep(3)
    assert await place() == ("", "")
    maps.clear()
    await update(cluster, "zone")
    await eventually_async(lambda: maps)
    assert await place() == expected
    watch.cancel()
