"""The controller's side of `transport: nvme-tcp`, with real gateways and no agent.

The initiator of nvme_host.py takes the part of a node's kernel, which tests/vm/nvme has.
"""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

import grpc
import pytest
from harness.clients.nvme_host import BLOCK, INVALID_HOST, WRITE_PROTECTED, Host, NvmeError
from harness.nodes.csi import MIB, CsiNode, Mode, block_capability, mount_capability
from harness.nodes.gateway import Gateway
from harness.wait import eventually

from csi_driver.node.nvme.routes import Routes
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import Handle, Transport
from curve_py.client import AsyncCluster

DATA = b"d" * BLOCK
RAW = block_capability()


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture(scope="module")
def nodes(cluster):
    both = [
        CsiNode(Path(tempfile.mkdtemp(prefix="curve-node-")), cluster.directory, f"nvme-{n}")
        for n in (1, 2)
    ]
    try:
        for node in both:
            node.start_driver()
        yield both
    finally:
        for node in both:
            node.stop()
            shutil.rmtree(node.directory)


@pytest.fixture(scope="class")
def gateways(cluster, client):
    def states():
        return [each.state for each in client.gateways().list().gateways]

    both = [Gateway(cluster, client, name) for name in "ab"]
    for gateway in both:
        gateway.start()
    try:
        eventually(lambda: states() == ["up", "up"])
        yield
    finally:
        for gateway in both:
            gateway.stop()
    eventually(lambda: states() == ["down", "down"])
    for gateway in both:
        client.gateways().remove(gateway.name)


def host_nqn(client, volume, node):
    return next(h.nqn for h in client.gateways().get(volume).hosts if h.node_id == node.node_id)


def connect(client, volume, nqn):
    eventually(lambda: client.gateways().get(volume).ready)
    export = client.gateways().get(volume)
    (address,) = (path.address for path in export.paths if path.gateway == export.active)
    return Host(address, export.nqn, nqn)


def published_nodes(node, volume_id):
    entries = node.call("ListVolumes", csi.ListVolumesRequest()).entries
    (entry,) = (each for each in entries if each.volume.volume_id == volume_id)
    return list(entry.status.published_node_ids)


def test_without_gateways_the_error_says_how_to_get_them(nodes):
    node = nodes[0]
    volume_id = node.create("nvme-early", RAW, MIB, transport="nvme-tcp")
    with pytest.raises(grpc.RpcError, match=r"gateways\.enabled") as refused:
        node.publish(volume_id, RAW)
    assert refused.value.code() is grpc.StatusCode.UNAVAILABLE
    node.unstage(volume_id)
    node.delete(volume_id)


@pytest.mark.usefixtures("gateways")
class TestWithGateways:
    def test_a_claim_is_published_grown_and_fenced(self, client, nodes):
        (first, second), name, ext4 = nodes, "nvme-single", mount_capability()
        volume_id = first.create(name, ext4, 16 * MIB, transport="nvme-tcp")
        first.publish(volume_id, ext4)
        assert len(client.gateways().get(name).paths) == 2
        assert client.volumes().get(name).content == "new"  # so the node may format it
        nqn = host_nqn(client, name, first)
        first.publish(volume_id, ext4)
        with pytest.raises(grpc.RpcError) as refused:
            second.publish(volume_id, ext4)
        assert refused.value.code() is grpc.StatusCode.FAILED_PRECONDITION
        with connect(client, name, nqn) as host:
            host.write(0, DATA)
            larger = csi.CapacityRange(required_bytes=32 * MIB)
            request = csi.ControllerExpandVolumeRequest(volume_id=volume_id, capacity_range=larger)
            first.call("ControllerExpandVolume", request)
            eventually(lambda: host.size_bytes() == 32 * MIB)
            first.unpublish(volume_id)
            with pytest.raises((NvmeError, ConnectionError)):
                host.write(0, bytes(BLOCK))

        first.publish(volume_id, ext4, readonly=True)
        with pytest.raises(NvmeError, match=hex(INVALID_HOST)):
            connect(client, name, nqn)
        with connect(client, name, host_nqn(client, name, first)) as host:
            assert host.read(0, BLOCK) == DATA
            with pytest.raises(NvmeError, match=hex(WRITE_PROTECTED)):
                host.write(0, DATA)
        first.unpublish(volume_id)
        assert not client.gateways().list().exports
        first.delete(volume_id)

    @pytest.mark.long
    def test_a_host_stays_connected_while_its_claim_moves(self, client, nodes):
        node, name = nodes[0], "nvme-moved"
        client.create_pool("fast", copyset_count=2)
        volume_id = node.create(name, RAW, MIB, transport="nvme-tcp")
        node.publish(volume_id, RAW)
        with connect(client, name, host_nqn(client, name, node)) as host:
            host.write(0, DATA)
            node.move(volume_id, pool="fast")
            host.write(BLOCK, DATA)
        node.unpublish(volume_id)
        node.publish(volume_id, RAW)
        with connect(client, name, host_nqn(client, name, node)) as host:
            assert host.read(0, 2 * BLOCK) == 2 * DATA
        assert client.volumes().get(name).pool == "fast"
        node.unpublish(volume_id)
        node.delete(volume_id)

    def test_a_static_volume_is_shared_by_the_id_that_names_the_transport(self, client, nodes):
        (first, second), name = nodes, "nvme-static"
        shared = block_capability(Mode.MULTI_NODE_MULTI_WRITER)
        plain_id = first.create(name, shared, MIB)
        volume_id = plain_id.replace("curve-", "curve-nvme-")
        request = csi.ControllerPublishVolumeRequest(
            volume_id=plain_id,
            node_id=first.node_id,
            volume_capability=shared,
            volume_context={"transport": "nvme-tcp"},
        )
        with pytest.raises(grpc.RpcError, match=f"volumeHandle {volume_id}"):
            first.call("ControllerPublishVolume", request)
        for node in nodes:
            node.publish(volume_id, shared)
        assert published_nodes(first, volume_id) == [first.node_id, second.node_id]
        with connect(client, name, host_nqn(client, name, first)) as host:
            host.write(0, DATA)
        first.unpublish(volume_id)
        with connect(client, name, host_nqn(client, name, second)) as host:
            assert host.read(0, BLOCK) == DATA
        second.unpublish(volume_id)
        first.delete(volume_id)


async def test_a_node_recognises_a_connected_volume_whose_export_has_ended(cluster, client):
    """Otherwise a fenced node that reaches no gateway would keep its paths, and wait for ever."""
    volume = client.volumes().create("nvme-fenced", MIB)
    handle = Handle(volume.volume_id, volume.uuid, Transport.NVME_TCP)
    async with AsyncCluster.connect(cluster.directory) as connection:
        routes = Routes("node", connection.client)
        assert await routes.handles({volume.uuid, "foreign"}) == {volume.uuid: handle}
        assert await routes.handles(set()) == {}  # a reading from before it was connected
        client.volumes().delete(volume.name)
        assert await routes.handles({volume.uuid}) == {volume.uuid: handle}
