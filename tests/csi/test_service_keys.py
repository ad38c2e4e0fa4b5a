"""Every service does its job on a strict cluster with only the key of its role."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from harness.clients.nvme_host import HOST_NQN, Host
from harness.nodes.csi import MIB, Mode, mount_capability
from harness.nodes.gateway import Gateway
from harness.nodes.shares import share_cluster
from harness.wait import eventually

from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.handle import parse_share_handle
from curve_py.access.steps import new_keyring
from curve_py.backup.keys import create_key_file
from curve_py.client import Cluster
from curve_py.client.agent import AgentClient
from curve_py.client.core.calls import run
from curve_py.client.events import operations as events
from curve_py.proto import meta_pb2 as pb

pytestmark = pytest.mark.long
DATA = os.urandom(4096)


@pytest.fixture(scope="module")
def shares():
    with share_cluster(keyring=new_keyring()) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def root(shares):
    with Cluster.connect(shares.directory) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def key(shares, root):
    def key_file(role, subject=""):
        path = shares.directory / f"{role}{subject}.key"
        if not path.exists():
            root.keys().create(path.stem, role, path, subject=subject)
        return str(path)

    return key_file


@pytest.fixture(scope="module")
def node(shares, key):
    """Its calls for the controller go to a second driver, which has the provisioner's key."""
    node, controller = shares.nodes.values()
    for each, name, path, more in (
        (node, "agent", key("node", node.node_id), ""),
        (node, "csi", key("node", node.node_id), 'mode = "node"\n'),
        (controller, "csi", key("provisioner"), 'mode = "controller"\n'),
    ):
        config = each.directory / f"{name}.toml"
        config.write_text(config.read_text().replace(str(shares.directory / "secret"), path) + more)
    node.settings["secret_file"] = key("share-server", node.node_id)
    node.start()
    node.start_driver()
    controller.start_driver()
    node._stubs[1:] = controller._stubs[1:]
    return node


@pytest.fixture(autouse=True)
def nothing_is_forbidden(root):
    yield
    refusals = run(root.client, events.list_events("may not", "refusal", 0, 0, 100)).events
    assert [each.reason for each in refusals] == []


def test_a_claim_is_used_and_cloned(node):
    ext4 = mount_capability()
    source = node.create("claim", ext4, 64 * MIB)
    node.shell(f"echo text > {node.use(source, ext4)}/file; sync -f {node.target(source)}")
    node.restart_agent()
    snapshot = node.snapshot("taken", source)
    assert list(
        node.call("GetMetadataAllocated", csi.GetMetadataAllocatedRequest(snapshot_id=snapshot))
    )
    clone = node.create("clone", ext4, 128 * MIB, snapshot)
    assert node.read(node.use(clone, ext4) / "file") == b"text\n"
    node.unpublish(source)  # the node must also clean up a volume that was taken from it
    for volume_id in (source, clone):
        node.end_use(volume_id)
        node.delete(volume_id)
    assert not node.devices()


def test_a_claim_and_a_share_are_repaired(shares, root, node):
    ext4 = mount_capability()
    volume_id = node.create("mended", ext4, 64 * MIB)
    node.use(volume_id, ext4)
    node.end_use(volume_id)
    root.client.call("RequestRepair", pb.RequestRepairRequest(name="mended"))
    node.use(volume_id, ext4)
    handle = node.create("mended-share", mount_capability("", Mode.MULTI_NODE_MULTI_WRITER), MIB)
    share = shares.served(shares.call("GetShare", volume_id=parse_share_handle(handle).volume_id))
    for words in (("mended", "--last"), ("mended-share",)):
        (snapshot,) = shares.curve("volume", "repair", *words)["snapshots"]
        root.snapshots().delete(snapshot)
    shares.delete(share)
    node.end_use(volume_id)
    node.delete(volume_id)


def test_a_share_is_served(shares, node):
    many = mount_capability("", Mode.MULTI_NODE_MULTI_WRITER)
    handle = node.create("shared", many, MIB)
    node.publish(handle, many)
    share = shares.served(shares.call("GetShare", volume_id=parse_share_handle(handle).volume_id))
    with AgentClient(node.agent_socket) as agent:
        address = agent.route_share(share.volume_id).address
    with shares.mount(share, node.node_id, address=address) as client:
        client.write_file("file", DATA)
        assert client.read_file("file") == DATA
    shares.curve("share", "resize", "shared", "640MiB")
    eventually(lambda: shares.show(share).report.total_bytes > 500 * MIB)
    shares.delete(share)


def test_people_attach_through_an_agent_with_a_node_key(
    shares, root, node, key, monkeypatch, tmp_path
):
    monkeypatch.setenv("CURVE_AGENT", str(node.agent_socket))
    root.volumes().create("manual", MIB)
    shares.curve("volume", "attach", "manual")
    volume = root.volumes().get("manual")
    assert (len(volume.attachments), volume.publications, volume.content) == (1, (), "unknown")
    shares.curve("volume", "detach", "manual")

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    own = ("--metaservers", shares.metaservers[0], "--secret", key("node", node.node_id))
    command = [sys.executable, "-m", "curve_py.cli.main", "volume", "attach", "manual", *own]
    assert "not published" in subprocess.run(command, capture_output=True, text=True).stderr
    shares.curve("volume", "publish", "manual", "--node", node.node_id)
    subprocess.run(command, check=True)
    shares.curve("volume", "detach", "manual")


def test_a_gateway_serves_its_export(shares, root, key):
    gateway = Gateway(shares, root, "g", key("gateway", "g"))
    gateway.start()
    try:
        gateway.wait_ready()
        root.volumes().create("exported", MIB)
        root.gateways().export("exported", hosts=[HOST_NQN])
        with Host(gateway.address, root.gateways().wait("exported").nqn) as host:
            host.write(0, DATA)
            assert host.read(0, len(DATA)) == DATA
    finally:
        gateway.stop()


def test_a_worker_backs_up_and_loads_for_a_provisioner(shares, root, key, tmp_path):
    program = Path(sys.executable).with_name("curve-worker")
    options = (f"--metaservers={shares.metaservers[0]}", f"--secret-file={key('worker')}")
    url, age, image = f"file://{tmp_path}", tmp_path / "age", tmp_path / "image"
    create_key_file(age)
    image.write_bytes(DATA)
    root.create_pool("other", copyset_count=1)
    worker = subprocess.Popen([program, *options])
    try:
        with Cluster.connect(shares.directory, secret=key("provisioner")) as user:
            user.volumes().import_image("image", image)
            for name, base in (("image@1", ""), ("image@2", "image@1")):
                user.snapshots().create(name)
                task = user.backups().create(name, url, key_file=age)
                assert user.transfers().wait(task.task_id).base == base
            user.backups().restore("image@2", "restored", url, key_file=age)
            user.volumes().clone("image@1", "copied", pool="other")
        for name in ("restored", "copied"):
            with root.volumes().open(name) as volume:
                assert volume.read(0, len(DATA)) == DATA
        root.backups().schedule_metadata(url, "1h", 1, key_file=age)
        eventually(lambda: list(tmp_path.glob("metadata/*/*.age")))
    finally:
        worker.terminate()
        worker.wait()
    read = run(root.client, events.list_events("metadata.read", "", 0, 0, 1)).events
    assert read[0].key == "worker"
