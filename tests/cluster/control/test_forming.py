"""A pool of which one store is lost before it had any of it (R1), with real processes."""

from __future__ import annotations

from typing import Any

from harness.wait import eventually_async

from curve_py.proto import meta_pb2 as pb

CALL_SECONDS = 60.0  # a bound only


async def holds(servers: Any, store_id: bytes) -> int:
    """Copysets of which it is to have a replica."""
    answer = await servers.client.call("ListCopysets", pb.ListCopysetsRequest(), CALL_SECONDS)
    return sum(store_id in [r.store_id for r in c.replicas] for c in answer.copysets)


async def test_a_store_that_never_formed_its_copysets_is_replaced(
    servers: Any, chunkservers: Any
) -> None:
    for number in range(3):  # they soon take a chunkserver for gone
        servers.kill(number)
        servers.cluster.configure(servers.name(number), gone_after_seconds=1)
        servers.start(number)
    await servers.settled()
    client, never = servers.client, b"?" * 16
    cluster_id = (await client.call("GetClusterInfo", pb.GetClusterInfoRequest())).cluster_id
    await client.call(
        "RegisterChunkserver",
        pb.RegisterChunkserverRequest(
            cluster_id=cluster_id,
            store_id=never,
            data_address="127.0.0.1:1",
            admin_address="127.0.0.1:1",
            zone="default",
            server="never",
            capacity_bytes=1 << 30,
        ),
        CALL_SECONDS,
    )
    await servers.create_pool_with([never], 16)
    assert await holds(servers, never)
    await eventually_async(
        lambda: client.call("ListPools", pb.ListPoolsRequest(), CALL_SECONDS),
        holds=lambda answer: answer.pools[0].state == pb.POOL_STATE_READY,
        pause_seconds=0.05,
    )
    assert not await holds(servers, never)
    await client.call(
        "CreateVolume", pb.CreateVolumeRequest(name="a", size_bytes=1 << 30), CALL_SECONDS
    )
    await client.call(
        "AttachVolume",
        pb.AttachVolumeRequest(name="a", mode=pb.ATTACH_MODE_EXCLUSIVE, holder="test", steal=True),
        CALL_SECONDS,
    )
