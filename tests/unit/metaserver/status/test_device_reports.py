"""How long the leader shows the devices that agents report, and those of silent agents."""

import asyncio

import pytest

from curve_py.base.types import DEVICE_TROUBLES_MAX
from curve_py.client import AttachMode
from curve_py.client.core.attachment import attach_request
from curve_py.errors import InvalidError
from curve_py.proto import health_pb2 as pb
from curve_py.proto import meta_pb2
from curve_py.service.instance import Instance, Service
from curve_py.service.meta_client import AsyncMetaClient
from metaserver.features.status.device_rpc import FRESH_SECONDS, KEPT_SECONDS


async def subjects(cluster):
    report = await cluster.call("GetHealth", pb.GetHealthRequest())
    return [each.subject for each in report.findings if each.code.startswith("device_")]


async def report(cluster, agent_id, *names):
    troubles = [{"kind": "KIND_LOST", "volume_name": name, "node_id": "other"} for name in names]
    request = pb.ReportDevicesRequest(node_id="n", agent_id=agent_id, troubles=troubles)
    await cluster.call("ReportDevices", request)


async def test_a_report_lasts_until_its_own_agent_ends_it_or_is_gone(cluster):
    await report(cluster, "first", "a")
    await report(cluster, "second", "b")
    assert await subjects(cluster) == ["n/a", "n/b"]
    await report(cluster, "first")
    assert await subjects(cluster) == ["n/b"]
    await asyncio.sleep(KEPT_SECONDS)
    assert not await subjects(cluster)
    for names in (["a"] * (DEVICE_TROUBLES_MAX + 1), ["a" * 5000]):
        with pytest.raises(InvalidError, match="at most"):
            await report(cluster, "first", *names)


async def test_the_operator_gets_only_the_pods_of_a_fresh_report(cluster):
    async def pods():
        answer = await cluster.call("GetLostMounts", pb.GetLostMountsRequest())
        return [(each.node_id, *each.pod_uids) for each in answer.troubles]

    await report(cluster, "agent", "a")
    assert not await pods()
    held = {"kind": "KIND_LOST", "volume_name": "a", "node_id": "other", "pod_uids": ["uid"]}
    request = pb.ReportDevicesRequest(node_id="n", agent_id="csi-node", troubles=[held])
    await cluster.call("ReportDevices", request)
    assert await pods() == [("n", "uid")]
    assert await subjects(cluster) == ["n/a"]
    await report(cluster, "agent")  # another Pod has got a new device
    assert await subjects(cluster) == ["n/a"]
    await asyncio.sleep(FRESH_SECONDS)
    assert not await pods()


async def test_an_agent_that_stays_silent_is_a_finding(cluster):
    await cluster.ready(copysets=1)
    await cluster.create("new", 4096)
    await cluster.attach("new", holder="agent", node_id="new")
    await asyncio.sleep(25)
    assert await subjects(cluster) == ["new/new"]
    async with AsyncMetaClient(cluster.addresses, cluster.client.credential) as client:
        holding = Instance(Service.AGENT, "new", "here", None).attach_to(client)
        await asyncio.sleep(1)
        holding.cancel()
    await asyncio.sleep(10)
    assert not await subjects(cluster)
    await asyncio.sleep(15)
    assert await subjects(cluster) == ["new/new"]


async def about(cluster, words):
    report = await cluster.call("GetHealth", pb.GetHealthRequest())
    return [each.code for each in report.findings if words in each.message]


async def attach(cluster, holder, node_id=""):
    await cluster.ready()
    await cluster.create("v")
    request = attach_request("v", AttachMode.EXCLUSIVE, holder, steal=True)
    request.node_id = node_id
    return (await cluster.call("AttachVolume", request)).attachment


async def message_about(cluster, node):
    report = await cluster.call("GetHealth", pb.GetHealthRequest())
    return next(each.message for each in report.findings if each.subject.startswith(node))


async def test_ok_needs_the_very_agent_that_has_the_attachment(cluster):
    await attach(cluster, "agent own pid 1 on node n7", "n7")
    credential = cluster.client.credential
    async with (
        AsyncMetaClient(cluster.addresses, credential) as own,
        AsyncMetaClient(cluster.addresses, credential) as other,
    ):
        beside = Instance(Service.AGENT, "n7", "there", None, "other").attach_to(other)
        assert await about(cluster, "n7") == ["health_unknown"]  # as for a new leader
        verdict = asyncio.create_task(about(cluster, "n7"))
        await asyncio.sleep(3)  # as in a restart
        holding = Instance(Service.AGENT, "n7", "here", None, "own").attach_to(own)
        assert await verdict == []
        holding.cancel()
        await asyncio.sleep(5)
        assert await about(cluster, "n7") == ["health_unknown"]
        await asyncio.sleep(15)
        assert await about(cluster, "n7") == ["device_not_served"]
        assert "by an earlier agent of n7" in await message_about(cluster, "n7")
        beside.cancel()
        await asyncio.sleep(30)
        assert "whose agent is silent" in await message_about(cluster, "n7")


@pytest.mark.parametrize("holder", ["NBD export a", "NVMe export a", "vhost-user export a"])
@pytest.mark.long
async def test_ok_needs_an_exporter_that_watches_its_volume(cluster, holder):
    attachment = await attach(cluster, holder)
    ids = {"volume_id": attachment.volume_id, "attachment_id": attachment.id}

    async def watch():
        request = meta_pb2.WatchVolumeMapRequest(epoch=attachment.epoch, **ids)
        async for _ in cluster.client.stream("WatchVolumeMap", request):
            pass

    for _ in range(2):
        watching = asyncio.create_task(watch())
        await asyncio.sleep(60)
        assert await about(cluster, "'v'") == []
        watching.cancel()
        await asyncio.sleep(0.1)
        assert await about(cluster, "'v'") == ["health_unknown"]
        await asyncio.sleep(15)
        assert await about(cluster, "'v'") == ["exporter_silent"]
    await cluster.call("DetachVolume", meta_pb2.DetachVolumeRequest(**ids))
    assert await about(cluster, "'v'") == []


async def test_other_users_of_the_library_need_not_report(cluster):
    await attach(cluster, "my program")
    await asyncio.sleep(60)
    assert await about(cluster, "'v'") == []
