"""No request takes a volume from its user, or gets an encrypted one, unless it asks for that."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from curve_py.errors import ConflictError
from curve_py.proto import gateway_pb2
from curve_py.proto import meta_pb2 as pb

ENCRYPTED = {"encryption": "luks2"}
SCRIPT = "host pid {} script.py"


async def attach(cluster, holder="app", name="v", mode=pb.ATTACH_MODE_EXCLUSIVE, **fields):
    fields.setdefault("steal", False)
    request = pb.AttachVolumeRequest(name=name, holder=holder, mode=mode, **fields)
    return (await cluster.call("AttachVolume", request)).attachment


async def holders(cluster):
    volume = await cluster.call("GetVolume", pb.GetVolumeRequest(name="v"))
    return [each.holder for each in volume.attachments]


async def create(cluster, labels=None):
    await cluster.ready()
    request = pb.CreateVolumeRequest(name="v", size_bytes=1 << 20, labels=labels, encrypted=True)
    return await cluster.call("CreateVolume", request)


@contextlib.asynccontextmanager
async def in_use(cluster, attachment):
    """Watches the map, as a running client does."""
    request = pb.WatchVolumeMapRequest(volume_id=attachment.volume_id, attachment_id=attachment.id)
    async with contextlib.aclosing(cluster.client.stream("WatchVolumeMap", request)) as events:
        await anext(events)
        yield


async def test_a_request_without_a_word_takes_nothing(cluster):
    await create(cluster)
    await attach(cluster, "first")
    for fields in ({}, {"node_id": "n"}):
        with pytest.raises(ConflictError, match="attached exclusive by first"):
            await attach(cluster, "second", **fields)
    await attach(cluster, "second", steal=True)
    assert await holders(cluster) == ["second"]


async def test_a_name_takes_nothing_from_a_silent_process_that_its_host_still_has(cluster):
    await create(cluster)
    frozen = await attach(cluster, "app", host="a", pid=7)
    with pytest.raises(ConflictError):
        await attach(cluster, "app", host="a", pid=8, steal=False)
    await attach(cluster, "app", host="a", pid=8, steal=False, ended_attachment_ids=[frozen.id])
    assert (await attach(cluster, "app", host="b", pid=9, steal=False)).pid == 9


async def test_a_name_replaces_its_own_attachment_but_no_running_one(cluster):
    await create(cluster)
    async with in_use(cluster, await attach(cluster, "app", host="a")):
        for host in "ab":
            with pytest.raises(ConflictError):
                await attach(cluster, "app", host=host, steal=False)
    again = await attach(cluster, "app", host="a", steal=False)
    assert (await attach(cluster, "app", host="b", steal=False)).epoch > again.epoch


async def test_a_repeated_request_keeps_its_attachment(cluster):
    await create(cluster)
    fields = {"steal": False, "header": {"request_id": b"R" * 16}}
    assert await attach(cluster, "app", **fields) == await attach(cluster, "app", **fields)


async def test_a_process_is_replaced_only_if_its_host_and_the_leader_miss_it(cluster):
    await create(cluster)
    first = await attach(cluster, SCRIPT.format(1))
    ended = {"steal": False, "ended_attachment_ids": [first.id]}
    async with in_use(cluster, first):
        for pid in (1, 2):
            with pytest.raises(ConflictError):
                await attach(cluster, SCRIPT.format(pid), **ended)
    with pytest.raises(ConflictError):
        await attach(cluster, SCRIPT.format(2), steal=False)
    with pytest.raises(ConflictError):
        await attach(cluster, "host pid 2 other.py", **ended)
    await attach(cluster, SCRIPT.format(2), **ended)
    assert await holders(cluster) == [SCRIPT.format(2)]


async def test_a_client_that_is_between_two_watches_keeps_its_volume(cluster):
    await create(cluster)
    first = await attach(cluster, "app", host="a")
    second = asyncio.create_task(attach(cluster, "app", host="b", steal=False))
    await asyncio.sleep(0.5)
    async with in_use(cluster, first):
        with pytest.raises(ConflictError):
            await second


async def test_a_refused_restart_ends_nothing(cluster):
    await create(cluster)
    await attach(cluster, "app")
    await attach(cluster, "reader", mode=pb.ATTACH_MODE_READ_ONLY)
    with pytest.raises(ConflictError):
        await attach(cluster, "app", steal=False)
    assert await holders(cluster) == ["app", "reader"]


async def test_an_operator_ends_an_attachment_or_a_publication_only_once_it_is_unused(cluster):
    volume = await create(cluster)
    await cluster.call("RegisterNode", pb.RegisterNodeRequest(node_id="n", zone="z"))
    await cluster.publish(volume.id, "n")
    careful = {"volume_id": volume.id, "unless_in_use": True}
    for method in ("DetachVolume", "UnpublishVolume"):
        device = await attach(cluster, "agent", node_id="n", published=True)
        named = {"attachment_id": device.id} if method == "DetachVolume" else {}
        request = getattr(pb, f"{method}Request")
        async with in_use(cluster, device):
            with pytest.raises(ConflictError, match="in use by agent"):
                await cluster.call(method, request(**careful, **named))
        await asyncio.sleep(0.5)
        await cluster.call(method, request(**careful, **named))
        assert await holders(cluster) == []


async def test_an_encrypted_volume_is_refused_before_its_user_is_touched(cluster):
    volume = await create(cluster, ENCRYPTED)
    host = gateway_pb2.HostAccess(nqn="nqn.2014-08.org.example:host")
    to_node = {"volume_id": volume.id, "node_id": "n", "mode": pb.ATTACH_MODE_EXCLUSIVE}
    for method, request in (
        ("CreateExport", gateway_pb2.CreateExportRequest(name="v", any_host=True)),
        ("PublishVolume", pb.PublishVolumeRequest(**to_node, nvme_host=host)),
    ):
        with pytest.raises(ConflictError, match="is encrypted"):
            await cluster.call(method, request)
    first = await attach(cluster, "app", raw=True)
    for fields in (
        {},
        {"raw": False},
        {"steal": True, "node_id": "n"},
        {"mode": pb.ATTACH_MODE_READ_ONLY},
    ):
        with pytest.raises(ConflictError, match="is encrypted"):
            await attach(cluster, "app", **fields)
    await attach(cluster, "successor", raw=False, continues_attachment_id=first.id)
    assert await holders(cluster) == ["successor"]


async def test_a_volume_that_its_user_has_decrypted_is_marked(cluster):
    volume = await create(cluster, {"owner": "ada"})
    request = pb.SetVolumeContentRequest(volume_id=volume.id, encrypted=True)
    assert (await cluster.call("SetVolumeContent", request)).labels == ENCRYPTED | {"owner": "ada"}
    with pytest.raises(ConflictError, match="is encrypted"):
        await attach(cluster, raw=False)


async def test_a_client_below_the_floor_is_told_to_upgrade(cluster):
    request = pb.AttachVolumeRequest(name="v", holder="old", mode=pb.ATTACH_MODE_EXCLUSIVE)
    request.knows_exact_size = True  # all that release 0.5.0 says about itself
    with pytest.raises(ConflictError, match="too old"):
        await cluster.call("AttachVolume", request)
