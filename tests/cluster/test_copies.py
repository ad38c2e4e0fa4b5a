"""Real processes that start from a copy of a running service's files."""

import contextlib
import shutil
import socket
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

import pytest
from harness.nodes.agent import Node, shell
from harness.programs.pauses import paused
from harness.wait import eventually

from curve_py.client.agent import AgentClient
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ExistsError
from curve_py.local.ports import free_addresses

# The process gets another boot id, and sees none of this kernel's block devices.
OTHER_BOOT = (
    'mount --bind "$0" /proc/sys/kernel/random/boot_id; mount -t tmpfs none /sys/block; exec "$@"'
)


def program(name):
    return Path(sys.executable).with_name(name)


@contextlib.contextmanager
def copy_of(source, name, directory_flag, *arguments, other_boot=True):
    """Runs the program on a copy of the directory `source`, and yields that copy."""
    with tempfile.TemporaryDirectory(prefix="curve-copy-") as folder:
        copy, boot = Path(folder, "copy"), Path(folder, "boot")
        ignore = shutil.ignore_patterns("*.sock", "*.new")
        shutil.copytree(source, copy, symlinks=True, ignore=ignore)
        boot.write_text(str(uuid.uuid4()))
        prefix = ["unshare", "-m", "sh", "-ec", OTHER_BOOT, boot] if other_boot else []
        command = [*prefix, program(name), directory_flag, copy, *arguments]
        with (copy / "log").open("w") as log, subprocess.Popen(command, stderr=log) as process:
            try:
                yield copy
            finally:
                process.terminate()


@contextlib.contextmanager
def agent_copy(node, *arguments, **how):
    config = f"--config={node.directory / 'agent.toml'}"
    with copy_of(node.directory, "curve-agent", "--directory", config, *arguments, **how) as copy:
        eventually((copy / "agent.sock").exists, "the copy does not start")
        with contextlib.closing(AgentClient(copy / "agent.sock")) as agent:
            yield agent


@pytest.fixture(scope="module")
def client(cluster):
    with cluster.connect() as connected:
        yield connected
        eventually(lambda: not reported(connected), "health still reports a copy that has stopped")


def reported(client):
    return " ".join(f.message for f in client.health().findings if f.code == "service_copy")


@pytest.fixture
def node(cluster, client):
    """Its agent has the volume `cloned` attached."""
    client.volumes().create("cloned", "16MiB")
    with contextlib.closing(Node(cluster.directory, "cloned-node")) as made:
        made.device = made.agent.attach(volume_name="cloned")
        yield made
    client.volumes().delete("cloned", force=True)


def attachment_ids(client):
    return [each.attachment_id for each in client.volumes().get("cloned").attachments]


def check_unharmed(client, node):
    assert attachment_ids(client) == [node.device.attachment_id]
    shell(f"dd if=/dev/zero of={node.device.device} bs=4k count=1 oflag=direct conv=nocreat")


@pytest.mark.parametrize("other_boot", [True, pytest.param(False, marks=pytest.mark.long)])
def test_a_copy_of_an_agent_is_refused_and_reported(client, node, other_boot):
    with agent_copy(node, other_boot=other_boot) as copy:
        with pytest.raises(ExistsError, match="second copy of agent cloned-node"):
            copy.attach(volume_name="cloned", steal=True)
        original = f"The original is pid {node.worker} "
        eventually(lambda: reported(client), "no report", holds=lambda text: original in text)
        eventually(lambda: client.events("service.copy").events, "there is no event")
    check_unharmed(client, node)


@pytest.mark.long
def test_a_clone_with_its_own_node_id_leaves_the_originals_attachment(client, node):
    with agent_copy(node, "--node-id=renamed") as copy:
        eventually(lambda: not copy.list().devices, "the clone keeps the original's record")
    check_unharmed(client, node)


@pytest.mark.long
def test_a_rebooted_agent_ends_the_attachments_of_its_last_boot(client, node):
    with paused(node.worker), agent_copy(node):
        eventually(lambda: not attachment_ids(client), "the attachment stays")


def test_an_agent_leaves_a_served_socket_alone(client, node):
    flags = f"--config={node.directory}/agent.toml", f"--socket={node.directory}/agent.sock"
    with copy_of(node.directory, "curve-agent", "--directory", *flags) as copy:
        eventually(lambda: "Another process serves" in (copy / "log").read_text(), "no refusal")
    assert (node.directory / "agent.sock").exists()
    check_unharmed(client, node)


def test_a_copy_of_a_metaserver_does_not_start(cluster, client):
    directory = ClusterDirectory(cluster.directory)
    source = directory.data_dir("metaserver-2")
    eventually(lambda: "HOLDER" in (source / "instance.json").read_text(), "it is not confirmed")
    arguments = [f"--config={directory.config_file('metaserver-2')}"]
    for port, address in zip(("grpc", "peer", "http"), free_addresses(3), strict=True):
        arguments.append(f"--{port}-listen={address}")
    with copy_of(source, "curve-metaserver", "--data-dir", *arguments) as copy:
        eventually(lambda: "second copy of metaserver" in (copy / "log").read_text(), "no refusal")
        assert "second copy of metaserver" in reported(client)
        assert '"serving"' not in (copy / "log").read_text()


def test_a_csi_driver_leaves_a_served_socket_alone(cluster, client):
    path = cluster.directory / "csi.sock"
    command = [
        program("curve-csi"),
        "--mode=controller",
        f"--endpoint=unix://{path}",
        f"--metaservers={','.join(client.metaservers)}",
        f"--secret-file={cluster.directory / 'secret'}",
    ]
    with socket.create_server(str(path), family=socket.AF_UNIX):
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    path.unlink()
    assert "Another process serves the socket" in done.stderr


@pytest.mark.long
def test_a_clone_of_a_csi_node_plugin_is_reported(cluster, client, tmp_path):
    def plugin(name):
        return copy_of(
            tmp_path,
            "curve-csi",
            "--agent-socket",  # it has no agent, like a node that uses only gateways
            "--mode=node",
            "--node-id=cloned-node",
            "--http-listen=127.0.0.1:0",
            f"--endpoint=unix://{tempfile.mkdtemp(dir=cluster.directory)}/{name}.sock",
            f"--metaservers={','.join(client.metaservers)}",
            f"--secret-file={cluster.directory / 'secret'}",
        )

    with plugin("one"), plugin("other"):
        eventually(lambda: "second copy of csi-node cloned-node" in reported(client), "no report")
