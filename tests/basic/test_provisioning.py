"""The CSI controller, shares and keys, as far as they work without a node's privileges."""

import tempfile
from pathlib import Path

import grpc
import pytest
from harness.models.volume import MIB
from harness.nodes.csi import CsiNode, block_capability, refusal
from harness.nodes.csi_volumes import expand

from csi_driver.proto import csi_pb2 as csi
from curve_py.client import Cluster
from curve_py.errors import ForbiddenError, NotFoundError, UnauthenticatedError
from curve_py.proto import meta_pb2 as pb

BLOCK = block_capability()


@pytest.fixture
def controller(cluster, monkeypatch):
    monkeypatch.setenv("CURVE_MODE", "controller")
    made = CsiNode(Path(tempfile.mkdtemp(prefix="curve-node-")), cluster.directory, "node-1")
    try:
        made.start_driver()
        yield made
    finally:
        made.remove()


def test_the_life_of_a_claim(controller, client):
    volumes, data = client.volumes(), b"data" * 1024
    claim = controller.create("claim", BLOCK, 4 * MIB)
    assert controller.create("claim", BLOCK, 4 * MIB) == claim
    with volumes.open("claim") as volume:
        volume.write(0, data)
    snapshot = controller.snapshot("monday", claim)
    assert expand(controller, claim, 8 * MIB) == volumes.get("claim").size_bytes == 8 * MIB
    copy = controller.create("copy", BLOCK, 4 * MIB, snapshot)
    with volumes.open("copy") as volume:
        assert volume.read(0, len(data)) == data

    client.client.call("RegisterNode", pb.RegisterNodeRequest(node_id="node-1", zone="default"))
    request = csi.ControllerPublishVolumeRequest(
        volume_id=claim, node_id="node-1", volume_capability=BLOCK
    )
    controller.call("ControllerPublishVolume", request)
    refusal(grpc.StatusCode.FAILED_PRECONDITION, controller.delete, claim)
    controller.unpublish(claim)
    controller.delete(claim)
    controller.delete(copy)
    controller.delete_snapshot(snapshot)
    assert not [*volumes.list(), *client.snapshots().list()]


def test_a_share_is_managed_while_no_server_runs(cluster, client):
    shares = client.shares()
    shares.create("files", "300MiB")
    shares.resize("files", "600MiB")
    shares.update("files", allow=["127.0.0.0/8"])
    [listed] = cluster.curve("share", "list")["shares"]
    assert (listed["size_bytes"], listed["allowed_networks"]) == (600 * MIB, ["127.0.0.0/8"])
    assert not listed["settled"]
    cluster.curve("share", "delete", "files")
    with pytest.raises(NotFoundError):
        shares.get("files")


def test_a_key_has_its_role_until_it_is_revoked(cluster, client, tmp_path):
    cluster.curve("key", "create", "ada", "--role", "viewer", "--output", str(tmp_path / "key"))
    client.volumes().create("seen", MIB)
    with Cluster.connect(cluster.directory, secret=tmp_path / "key") as viewer:
        assert viewer.volumes().get("seen").size_bytes == MIB
        with pytest.raises(ForbiddenError):
            viewer.volumes().delete("seen")
        cluster.curve("key", "revoke", "ada")
        with pytest.raises(UnauthenticatedError, match="revoked"):
            viewer.status()
    client.keys().revoke("ada", forget=True)
