"""The host and zone that the leader records for an attachment."""

import asyncio

import pytest
from harness.models.metaserver_cluster import CLUSTER

from curve_py.proto import meta_pb2 as pb


@pytest.fixture
async def attach(cluster):
    for number, zone in enumerate("abc"):
        cluster.stores.append(cluster.make_store(bytes([number + 1]) * 16, CLUSTER))
        cluster.start_chunkserver(cluster.stores[-1], zone=zone)
    await asyncio.sleep(10)
    await cluster.call("CreatePool", pb.CreatePoolRequest(name="default", copyset_count=1))
    await cluster.call("CreateVolume", pb.CreateVolumeRequest(name="v", size_bytes=4096))

    async def attach(before=None, **fields):
        request = pb.AttachVolumeRequest(
            name="v", mode=pb.ATTACH_MODE_EXCLUSIVE, holder="test", steal=True, **fields
        )
        if before:
            request.continues_attachment_id, request.continues_epoch = before.id, before.epoch
        return (await cluster.call("AttachVolume", request)).attachment

    return attach


def place(attachment):
    return attachment.host, attachment.zone


async def test_a_missing_zone_is_that_of_the_chunkservers_or_of_the_node(cluster, attach):
    for node in ("diskless", "server-1"):
        await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id=node, zone="c"))
    assert place(await attach(host="server-1")) == ("server-1", "b")
    assert place(await attach(host="server-1", zone="x")) == ("server-1", "x")
    assert place(await attach(host="diskless")) == ("diskless", "c")
    assert place(await attach(node_id="diskless")) == ("diskless", "c")
    assert place(await attach(host="stranger")) == ("stranger", "")
    assert place(await attach()) == ("", "")


async def test_only_a_continued_attachment_keeps_its_place(attach):
    first = await attach(node_id="n", host="h", zone="z")
    assert place(await attach(first, node_id="n", host="server-0")) == ("h", "z")
    assert place(await attach(first, node_id="n")) == ("h", "z")  # that successor died unanswered
    assert place(await attach(node_id="n", host="server-0")) == ("server-0", "a")


async def test_an_attachment_without_a_place_gets_that_of_its_successor(attach):
    assert place(await attach(await attach(), host="server-2")) == ("server-2", "c")
