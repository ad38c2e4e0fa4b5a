"""What ends with a key, through the RPCs of a running metaserver."""

import os
from dataclasses import replace

import pytest
from harness.models.bystanders import metered_cluster

from curve_py.errors import ConflictError, UnauthenticatedError
from curve_py.proto.gateway_pb2 import HostAccess
from curve_py.proto.join_pb2 import AdmitNodeRequest
from curve_py.proto.meta_pb2 import PublishVolumeRequest
from curve_py.proto.share_pb2 import PublishShareRequest

GIB = 1 << 30


@pytest.fixture
async def meter(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as running:
        yield running


async def create_key(meter, name, role, **limits):
    await meter.rpc("CreateKey", name=name, role=role, public_key=os.urandom(32), **limits)


async def valid_keys(meter):
    return [key.name for key in (await meter.rpc("ListKeys")).keys if not key.revoked_at_ms]


async def test_the_keys_of_a_pool_end_with_it(meter):
    for pool in ("a", "b"):
        await meter.rpc("CreatePool", name=pool, copyset_count=1)
        await create_key(meter, pool, "admin", pool=pool)
    await meter.rpc("DeletePool", name="a")
    assert await valid_keys(meter) == ["b"]

    keys = meter.parts.replicator.state.keys
    keys["old"] = replace(keys["b"], name="old", pool="a")  # as version 0.5.0 has left it
    await meter.rpc("CreatePool", name="a", copyset_count=1)
    assert await valid_keys(meter) == ["b"]


async def test_a_live_migration_ends_with_the_key_of_a_host_that_never_attached(meter):
    volume_id = (await meter.rpc("CreateVolume", name="v", size_bytes=GIB)).id
    for node in "ab":
        await create_key(meter, node, "node", subject=node)
        order = {"volume_id": volume_id, "node_id": node, "mode": "ATTACH_MODE_EXCLUSIVE"}
        await meter.rpc("PublishVolume", migrate=True, **order)
    for node in "ba":  # the last publication waits for a new key
        await meter.rpc("RevokeKey", name=node)
        volume = await meter.rpc("GetVolume", name="v")
        assert [each.node_id for each in volume.publications] == ["a"]


async def test_a_node_loses_nfs_and_nvme_with_its_last_key(meter):
    gateway = {"name": "g", "instance_id": bytes(range(16)), "address": "127.0.0.2:4420"}
    await meter.rpc("GatewayHeartbeat", listening=True, number=1, **gateway)
    share = (await meter.rpc("CreateShare", name="s", size_bytes=GIB)).volume_id
    volume = (await meter.rpc("CreateVolume", name="v", size_bytes=GIB)).id

    def publications(node):
        host = HostAccess(nqn=f"nqn.2014-08.org.example:{node}")
        yield "PublishShare", PublishShareRequest(volume_id=share, node_id=node)
        yield (
            "PublishVolume",
            PublishVolumeRequest(
                volume_id=volume, node_id=node, mode="ATTACH_MODE_SHARED", nvme_host=host
            ),
        )

    def admitted():
        users = (
            meter.parts.replicator.state.shares[share].clients,
            meter.parts.replicator.state.exports[volume].hosts,
        )
        return [[each.node_id for each in found] for found in users]

    for name, node in (("old", "n"), ("new", "n"), ("other", "o")):
        await create_key(meter, name, "node", subject=node)
    for call in (*publications("n"), *publications("o")):
        await meter.cluster.call(*call)
    await meter.rpc("RevokeKey", name="old")
    assert admitted() == [["n", "o"]] * 2
    await meter.rpc("RevokeKey", name="new", forget=True)
    assert admitted() == [["o"]] * 2
    for call in publications("n"):
        with pytest.raises(ConflictError, match="was revoked"):
            await meter.cluster.call(*call)
    await create_key(meter, "newest", "node", subject="n")
    for call in publications("n"):
        await meter.cluster.call(*call)


async def test_a_token_ends_with_its_maker(meter):
    await create_key(meter, "ada", "admin")
    issued = await meter.rpc("IssueJoinToken", valid_seconds=600, header={"for_key": "ada"})
    request = {"gets_secret": True, "token_id": issued.token_id}
    await meter.cluster.call("AdmitNode", AdmitNodeRequest(**request))
    await meter.rpc("RevokeKey", name="ada")
    with pytest.raises(UnauthenticatedError, match="was revoked"):
        await meter.cluster.call("AdmitNode", AdmitNodeRequest(**request))
