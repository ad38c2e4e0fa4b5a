"""Names in the cluster: those that Tab is offered, and those that a joining host may claim."""

import pytest
from harness.models.bystanders import metered_cluster

from curve_py.errors import ExistsError
from curve_py.proto.join_pb2 import AdmitNodeRequest


@pytest.fixture
async def meter(tmp_path, monkeypatch):
    async with metered_cluster(tmp_path, monkeypatch) as running:
        yield running


async def test_a_shortened_list_has_the_common_beginning_of_all_matches(meter, monkeypatch):
    monkeypatch.setattr("metaserver.features.status.name_rpc.NAMES_MAX", 3)
    for name in ("vm-b", "vm-a1", "vm-a2", "vm-a3", "web"):
        await meter.rpc("CreateVolume", name=name, size_bytes=4096)
    found = await meter.rpc("ListNames", kind="volume", prefix="v")
    assert found.names == ["vm-a1", "vm-a2", "vm-b"]


async def test_only_a_full_token_gives_the_key_of_a_gateway_that_has_exports(meter):
    await meter.rpc("CreateVolume", name="e", size_bytes=4096)
    gateway = {"name": "g", "instance_id": bytes(range(16)), "address": "127.0.0.2:4420"}
    await meter.rpc("GatewayHeartbeat", listening=True, number=1, **gateway)
    await meter.rpc("CreateExport", name="e", any_host=True)
    claim = {"node_id": "g", "public_key": b"n" * 32, "service_keys": {"gateway": b"g" * 32}}
    claim["token_id"] = (await meter.rpc("IssueJoinToken", valid_seconds=600)).token_id
    with pytest.raises(ExistsError, match="serves volumes"):
        await meter.cluster.call("AdmitNode", AdmitNodeRequest(node_only=True, **claim))
    assert not (await meter.rpc("ListNames", kind="key")).names
    await meter.rpc("AdmitNode", **claim)
    assert (await meter.rpc("ListNames", kind="key")).names == ["gateway:g", "node:g"]
