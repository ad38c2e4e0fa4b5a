"""The blocking and the asyncio client offer the same calls, and the calls do the same."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Iterator

import pytest
from harness.models.metaserver_cluster import SECRET
from harness.wait import eventually_async

from curve_py.client import (
    AsyncCluster,
    AsyncGateways,
    AsyncShares,
    AsyncTrash,
    AsyncVolume,
    AsyncVolumes,
    Cluster,
    Gateways,
    Shares,
    Trash,
    Volume,
    Volumes,
)
from curve_py.client.agent import AgentClient, AsyncAgentClient
from curve_py.errors import (
    ClosedError,
    ConflictError,
    CurveTimeoutError,
    InvalidError,
    NotFoundError,
)
from curve_py.proto.gateway_pb2 import GatewayHeartbeatRequest
from curve_py.service.meta_client import AsyncMetaClient, MetaClient

pytestmark = pytest.mark.virtual_time

# The node agent and the open volumes use these. They are not part of the library's interface.
PLUMBING = {
    Cluster: {"client", "forget", "give_up", "remember", "settle", "submit"},
    Volumes: {"attach"},
    Volume: {"take_map", "chunk_status"},
}


def calls_of(kind, hidden):
    """The parameters and the result of each public method and property, by name."""
    calls = {}
    for name, member in inspect.getmembers(kind):
        if not name.startswith("_") and name not in hidden:
            is_property = isinstance(member, property)
            signature = inspect.signature(member.fget if is_property else member)
            parameters = [
                (p.name, p.kind, p.annotation, callable(p.default) or p.default)
                for p in signature.parameters.values()
            ]
            result = signature.return_annotation.replace("Async", "")
            calls[name] = (is_property, parameters, result)
    return calls


@pytest.mark.parametrize(
    ("blocking", "asynchronous"),
    [
        (Cluster, AsyncCluster),
        (Volumes, AsyncVolumes),
        (Shares, AsyncShares),
        (Trash, AsyncTrash),
        (Gateways, AsyncGateways),
        (Volume, AsyncVolume),
        (AgentClient, AsyncAgentClient),
        (MetaClient, AsyncMetaClient),
    ],
)
def test_both_offer_the_same_calls(blocking, asynchronous):
    hidden = PLUMBING.get(blocking, set())
    assert {"close", "create", "export", "restore"} & calls_of(blocking, hidden).keys()
    assert calls_of(blocking, hidden) == calls_of(asynchronous, hidden)


async def call_blocking(method, *arguments, **named):
    """Runs on a thread, because the metaservers of these tests run on the test's own loop."""

    def call():
        result = method(*arguments, **named)
        return list(result) if isinstance(result, Iterator) else result

    return await asyncio.to_thread(call)


async def call_async(method, *arguments, **named):
    result = method(*arguments, **named)
    return [item async for item in result] if inspect.isasyncgen(result) else await result


@pytest.fixture(params=[(Cluster, call_blocking), (AsyncCluster, call_async)], ids=["plain", "aio"])
async def either(request, cluster):
    """A client of a cluster that has a pool, and a function that calls one of its methods."""
    kind, call = request.param
    await cluster.ready()
    client = kind.connect(metaservers=cluster.addresses, secret=SECRET)
    yield client, call
    await call(client.close)


async def test_the_calls_of_shares(either):
    client, call = either
    shares = client.shares()
    created = await call(shares.create, "s", "1GiB", allow=["10.0.0.0/24, 10.1.0.1"])
    assert created.allowed_networks == ("10.0.0.0/24", "10.1.0.1/32")
    assert (await call(shares.resize, "s", "2GiB")).size_bytes == 2 << 30
    updated = await call(shares.update, "s", disallow=["10.1.0.1"], floating_address="10.0.0.9")
    assert (updated.allowed_networks, updated.address) == (("10.0.0.0/24",), "10.0.0.9")
    assert (await call(shares.list)).shares == (await call(shares.get, "s"),)
    with pytest.raises(CurveTimeoutError, match="No share server is running"):
        await call(shares.wait, "s", 0)
    assert await call(shares.unpublish, "s") == []
    await call(shares.delete, "s")
    assert not (await call(shares.list)).shares


async def test_the_calls_of_a_cluster(either):
    client, call = either
    assert client.secret == SECRET
    pool = await call(
        client.create_pool, "small", replica_count=1, copyset_count=2, accept_risk=True
    )
    assert (pool.replica_count, pool.copyset_count) == (1, 2)
    with pytest.raises(InvalidError, match="replicas is 1 or more"):
        await call(client.create_pool, "none", replica_count=0)
    assert [pool.name for pool in await call(client.pools)] == ["default", "small"]
    assert (await call(client.status)).copysets_total == 10
    first, *_ = await call(client.copysets)
    assert [c.name for c in await call(client.copysets, first.copyset_id)] == [first.name]
    assert await call(client.recover_copysets) == []
    assert not (await call(client.tasks)).running

    store_id = (await call(client.chunkservers))[0].store_id
    report = await call(client.scrub, [store_id], start=True, bytes_per_second=9)
    assert [(store.store_id, store.running) for store in report.stores] == [(store_id, True)]
    assert (await call(client.undrain_chunkserver, store_id)).life == "in_service"
    for method in (client.drain_chunkserver, client.remove_chunkserver):
        with pytest.raises(NotFoundError):
            await call(method, "00000000-0000-0000-0000-000000000009")


async def test_the_calls_of_volumes(either):
    client, call = either
    volumes = client.volumes()
    for name in ("b", "a"):
        await call(volumes.create, name, "1GiB")
    assert [volume.name for volume in await call(volumes.list)] == ["b", "a"]
    assert await call(volumes.list, "a-node-without-volumes") == []
    assert (await call(volumes.resize, "a", "2GiB")).size_bytes == 2 << 30
    assert (await call(volumes.usage, "a")).size_bytes == 2 << 30
    await call(volumes.check_attachable, "a")
    await call(volumes.resize, "a", "4TiB")  # so that it reaches every copyset
    heard = []
    checks = await call(volumes.check, "a", lambda done, total: heard.append((done, total)))
    assert (len(checks), heard) == (8, [(done, 8) for done in range(1, 9)])
    with pytest.raises(InvalidError, match="A trace takes more than 0"):
        await call(volumes.trace, "a", 0)
    await call(volumes.delete, "a")
    with pytest.raises(NotFoundError):
        await call(volumes.get, "a")


async def test_the_wait_for_an_export_on_a_silent_gateway_times_out(either, cluster):
    client, call = either
    heartbeat = GatewayHeartbeatRequest(
        name="g", instance_id=b"g" * 16, address="127.0.0.1:1", version="9", listening=True
    )
    await cluster.call("GatewayHeartbeat", heartbeat)
    await call(client.volumes().create, "a", "1GiB")
    await call(client.gateways().export, "a", any_host=True)
    with pytest.raises(CurveTimeoutError, match="export of 'a' is not ready"):
        await call(client.gateways().wait, "a", 2)


async def test_an_impossible_task_id_is_refused(either):
    client, call = either
    for task_id in (-1, 0, 2**63):
        with pytest.raises(InvalidError, match="not the id of a task"):
            await call(client.transfers().get, task_id)


async def test_the_private_key_of_a_ca_is_not_sent_without_tls(either):
    client, call = either
    with pytest.raises(ConflictError, match="would travel unencrypted"):
        await call(client.security().rotate_authority, "certificate", "private key")


@pytest.mark.real_time  # an open volume has threads of its own
async def test_an_open_volume_follows_its_map_and_its_loss(either):
    client, call = either
    volumes = client.volumes()
    await call(volumes.create, "a", "1GiB")
    volume = await call(volumes.open, "a")
    (listed,) = (await call(volumes.get, "a")).attachments
    assert (volume.attachment_id, volume.epoch) == (listed.attachment_id, listed.epoch)

    await call(volume.resize, 2 << 30)
    assert volume.size == 2 << 30
    await call(volumes.resize, "a", "3GiB")
    await call(volume.refresh)
    assert volume.size == 3 << 30
    await call(volumes.resize, "a", "4GiB")
    await eventually_async(lambda: volume.size == 4 << 30)

    successor = await call(volumes.open, "a", steal=True)
    await eventually_async(lambda: volume.lost_reason)
    assert (volume.fenced, successor.fenced, successor.closed) == (True, False, False)
    await call(successor.close)
    assert successor.closed
    assert not (await call(volumes.get, "a")).attachments
    with pytest.raises(ClosedError):
        await call(successor.read, 0, 4096)
