"""An agent's Pod is replaced in every way that Kubernetes has, and no request fails.

Invariants: some live process always holds each device's descriptor, and one worker at most serves.
A second worker would fence the first, whose requests would fail.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest
import urllib3
from harness.cluster import RunningCluster
from harness.nodes.agent import fails, shell
from harness.nodes.pod import Pod, PodNode, VerifiedIo, child_of
from harness.releases import PREVIOUS, RELEASES
from harness.wait import eventually

from curve_py._native import volume as extension
from curve_py.errors import UnavailableError
from curve_py.proto import agent_pb2 as pb

FOLLOWS, SERVES = '"following the agent"', '"serving"'
OLD_KERNEL = ["setarch", "--uname-2.6"]


class Workload:
    """Three devices: one is mounted and one is open, both under I/O, and one is only attached."""

    def __init__(
        self, cluster: RunningCluster, node: PodNode, ending: contextlib.ExitStack
    ) -> None:
        self._cluster, self._node, self._ending = cluster, node, ending
        self._loads: list[VerifiedIo] = []

    def attach(self, name: str = "") -> pb.Device:
        if not name:
            name = f"pod-{uuid.uuid4().hex[:8]}"
            connected = self._ending.enter_context(self._cluster.connect())
            connected.volumes().create(name, 64 << 20)
            self._ending.callback(connected.volumes().delete, name, force=True)
        with self._node.client() as agent:
            device = agent.attach(volume_name=name, device_type=pb.DEVICE_TYPE_FUSE)
        self._ending.callback(remove_loop_device, device)
        return device

    def start(self) -> None:
        mounted, opened, self._idle = (self.attach().device for _ in range(3))
        point = Path(self._ending.enter_context(tempfile.TemporaryDirectory(prefix="curve-mount-")))
        shell(f"mkfs.ext4 -q {mounted}; mount {mounted} {point}")
        self._ending.callback(shell, f"umount --lazy {point}")
        for path in (point / "file", opened):
            self._loads.append(VerifiedIo(path))
            self._ending.callback(self._loads[-1].close)
        self.goes_on()

    def goes_on(self) -> None:
        for load in self._loads:
            load.goes_on()
        assert is_readable(self._idle)

    def check_all(self) -> None:
        for load in self._loads:
            load.check_all()
        with self._node.client() as agent:
            assert {each.state for each in agent.list().devices} == {pb.DEVICE_STATE_SERVING}


def is_readable(device: str) -> bool:
    return not fails(f"dd if={device} of=/dev/null bs=4k count=1 iflag=direct")


def remove_loop_device(device: pb.Device) -> None:
    with contextlib.suppress(FileNotFoundError):
        backing = Path("/sys/block", Path(device.device).name, "loop/backing_file").read_text()
        if device.volume_uuid in backing:
            shell(f"losetup -d {device.device}")


def fuse_descriptors(pod: Pod) -> int:
    links = []
    for entry in Path(f"/proc/{pod.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            links.append(os.readlink(entry))
    return links.count("/dev/fuse")


def epochs(node: PodNode) -> list[int]:
    """Every change of the worker raises them."""
    with node.client() as agent:
        return [device.epoch for device in agent.list().devices]


@pytest.fixture
def ending() -> Iterator[contextlib.ExitStack]:
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def node(cluster: RunningCluster, ending: contextlib.ExitStack) -> Iterator[PodNode]:
    """Closed before `ending`: without its processes no I/O waits."""
    made = PodNode(cluster.directory)
    yield made
    made.close()


@pytest.fixture
def workload(cluster: RunningCluster, node: PodNode, ending: contextlib.ExitStack) -> Workload:
    return Workload(cluster, node, ending)


@pytest.fixture(scope="module")
def released(module_directory: pytest.TempPathFactory) -> list[str]:
    """The prefix of a command that runs the Python code of the last release."""
    tree, repository = module_directory("released"), Path(__file__).parents[2]
    commit = RELEASES[PREVIOUS]
    shell(f"git -C {repository} archive {commit} curve_py node_agent | tar -x -C {tree}")
    for library in Path(extension.__file__).parent.glob("*.so"):
        shutil.copy(library, tree / "curve_py" / "_native")
    for module in repository.glob("curve_py/**/*.py"):  # today's extension imports newer ones
        copy = tree / module.relative_to(repository)
        if module.parent.name in ("base", "parsing", "records") and not copy.exists():
            copy.parent.mkdir(exist_ok=True)
            shutil.copy(module, copy)
    prefix = ["env", f"PYTHONPATH={tree}"]
    where = [sys.executable, "-P", "-c", "import node_agent; print(node_agent.__file__)"]
    assert subprocess.check_output([*prefix, *where], text=True).startswith(str(tree))
    return prefix


def test_a_rolling_update_and_its_rollback(node: PodNode, workload: Workload) -> None:
    old = node.agent("old").wait_ready()
    workload.start()
    new = node.agent("new").wait_ready()
    workload.goes_on()

    before = epochs(node)
    old.terminate()
    assert old.exit_code() == 0
    old = node.agent("old").until_said(FOLLOWS)  # its container is restarted
    workload.goes_on()
    assert epochs(node) == before
    assert not old.ready_file.exists()

    new.terminate()
    assert new.exit_code() == 0
    old.wait_ready()
    workload.check_all()


def test_a_new_version_that_cannot_serve_gives_the_devices_back(
    node: PodNode, workload: Workload
) -> None:
    old = node.agent("old").wait_ready()
    workload.start()
    new = node.agent("new", "--socket", "/dev/null/agent.sock")
    assert new.exit_code() == 1
    assert "/dev/null/agent.sock" in new.said()
    assert not new.ready_file.exists()
    old.until_said(SERVES, times=2)
    workload.check_all()


def test_a_successor_serves_the_devices_while_its_metrics_port_is_taken(
    node: PodNode, workload: Workload
) -> None:
    node.agent("old").wait_ready()
    workload.start()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        new = node.agent("new", "--http-listen", address).wait_ready()
        workload.goes_on()
        assert "no metrics until" in new.said()
    new.until_said("the HTTP port is open")
    assert b"curve_client_writes_total{" in urllib3.request("GET", f"http://{address}/metrics").data
    workload.check_all()


@pytest.mark.long
def test_pods_are_killed_and_deleted(node: PodNode, workload: Workload) -> None:
    keeper = node.keeper("keeper-1")
    agent = node.agent("agent-1").wait_ready()
    keeper.until_said(FOLLOWS)
    workload.start()

    # The agent crashes, and the keeper is deleted while it alone has the descriptors.
    agent.kill()
    keeper.terminate()
    agent = node.agent("agent-2").wait_ready()
    assert keeper.exit_code() == 0
    workload.goes_on()

    # Both Pods are deleted at once.
    keeper = node.keeper("keeper-2").until_said(FOLLOWS)
    agent.terminate()
    keeper.terminate()
    assert keeper.exit_code() == 0
    workload.goes_on()
    successor = node.agent("agent-3", "--stop-seconds", "0").wait_ready()
    assert agent.exit_code() == 0
    workload.goes_on()

    # No Pod follows, and the node's own agent is started later.
    node.keeper("keeper-3").until_said(FOLLOWS)
    successor.terminate()
    assert successor.exit_code() == 0
    node.plain_agent("host").until_said(SERVES)
    workload.check_all()


def test_a_keeper_keeps_no_device_that_was_given_up(node: PodNode, workload: Workload) -> None:
    agent = node.agent("agent").wait_ready()
    keeper = node.keeper("keeper").until_said(FOLLOWS)
    first = workload.attach()
    eventually(lambda: fuse_descriptors(keeper) == 1, "the keeper has no copy")
    with open(first.device, "rb"), node.client() as client:
        client.detach(volume_id=first.volume_id, force=True)
        assert not is_readable(first.device)

    # Without its holder the worker replaces a device, and the keeper is not told.
    second = workload.attach(first.volume_name)
    eventually(lambda: fuse_descriptors(keeper) == 1, "the keeper has no copy")
    os.kill(agent.pid, signal.SIGKILL)
    with open(second.device, "rb"), node.client() as client:
        client.detach(volume_id=first.volume_id, force=True)
        third = workload.attach(first.volume_name)
        assert not is_readable(second.device)
        node.agent("next").wait_ready()
        assert is_readable(third.device)
        assert not is_readable(second.device)


def test_uninstalling_leaves_nothing(node: PodNode, workload: Workload) -> None:
    agent = node.agent("idle", "--stop-seconds", "1000").wait_ready()
    keeper = node.keeper("keeper", "--stop-seconds", "1000").until_said(FOLLOWS)
    agent.terminate()
    keeper.terminate()
    assert (agent.exit_code(), keeper.exit_code()) == (0, 0)

    agent = node.agent("busy", "--stop-seconds", "1").wait_ready()
    device = workload.attach()
    agent.terminate()
    assert agent.exit_code() == 0
    assert not Path("/sys/block", Path(device.device).name).exists()
    assert not [*node.directory.glob("records/*"), *node.directory.rglob("*.sock")]


@pytest.mark.parametrize("stopper", ["systemd", "kubelet"])
def test_a_node_that_shuts_down_keeps_no_device_waiting(
    node: PodNode, workload: Workload, stopper: str
) -> None:
    """Nor does it leave one with a keeper that has not been stopped yet."""
    agent = node.agent("last", "--stop-seconds", "3").wait_ready()
    node.keeper("keeper").until_said(FOLLOWS)
    device = workload.attach()
    with open(device.device, "rb"):
        if stopper == "kubelet":
            os.kill(agent.pid, signal.SIGUSR1)
        else:
            os.kill(child_of(agent.pid), signal.SIGTERM)
        agent.terminate()
        assert agent.exit_code() == 0
        assert "taken away by force" in agent.said()
        assert not is_readable(device.device)
    assert not [*node.directory.glob("records/*")]


def test_an_upgrade_from_the_last_release(
    node: PodNode, workload: Workload, released: list[str]
) -> None:
    old = node.plain_agent("old", prefix=released).until_said(SERVES)
    workload.start()
    before = epochs(node)
    assert node.plain_agent("unasked", host_pid=True).exit_code() == 1
    assert epochs(node) == before

    new = node.agent("new").wait_ready()
    old.terminate()
    assert old.exit_code() == 0
    workload.goes_on()

    # The kubelet restarts the old container, here while the new agent has no worker.
    new.pause()
    os.kill(child_of(new.pid), signal.SIGKILL)
    restarted = node.plain_agent("old", prefix=released)
    assert restarted.exit_code() == 1
    assert "Another agent works" in restarted.said()
    new.resume()
    new.until_said(SERVES, times=2)
    workload.check_all()


@pytest.mark.parametrize("is_released", [False, pytest.param(True, marks=pytest.mark.long)])
def test_on_a_kernel_that_cannot_resend_the_new_agent_waits_for_a_drain(
    node: PodNode, workload: Workload, released: list[str], is_released: bool
) -> None:
    node.plain_agent("old", prefix=OLD_KERNEL + released * is_released).until_said(SERVES)
    device = workload.attach()
    new = node.agent("new", prefix=OLD_KERNEL).until_said("Drain the node")
    assert is_readable(device.device)
    assert epochs(node) == [device.epoch]
    assert not new.ready_file.exists()
    with node.client() as agent, contextlib.suppress(UnavailableError):  # It is replaced at once.
        agent.detach(volume_id=device.volume_id)
    new.wait_ready()
