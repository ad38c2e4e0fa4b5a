"""What the kubelet does not put right by itself: devices that were lost, staging that failed."""

from __future__ import annotations

import contextlib
import os

import grpc
import pytest
from harness.nodes.csi import MIB, CsiNode, block_capability, mount_capability
from harness.wait import eventually

from curve_py.client.agent import AgentClient
from curve_py.errors import ConflictError
from curve_py.proto import agent_pb2

MOUNT, BLOCK = mount_capability(), block_capability()


@pytest.mark.parametrize("kind", ["xfs", "block"])
def test_the_next_pod_has_a_device_that_was_lost_anew(node: CsiNode, kind: str) -> None:
    """The kubelet stages once for all pods of a node: to a successor of one that is still ending it
    only publishes.
    """
    capability = BLOCK if kind == "block" else mount_capability(kind)
    volume = node.create(f"successor-{kind}", capability)
    target = node.use(volume, capability)
    path = target if kind == "block" else target / "file"
    with open(path, "r+b" if kind == "block" else "wb") as file:
        file.write(b"d" * MIB)
        os.fsync(file.fileno())
    node.kill_agent()
    node.start_agent()
    eventually(lambda: [each.state for each in node.devices()] == [agent_pb2.DEVICE_STATE_LOST])
    successor = node.mount(volume, capability, "successor")
    path = successor if kind == "block" else successor / "file"
    with open(path, "r+b") as file:
        assert file.read(MIB) == b"d" * MIB
        file.write(b"e" * MIB)
        os.fsync(file.fileno())
    if kind != "block":  # the pod before must not go on in a directory of the node
        assert str(target) in node.mounts()
        with (
            pytest.raises(OSError, match="Input/output error"),
            open(target / "late", "wb") as file,
        ):
            os.fsync(file.fileno())
    node.unmount(volume)
    node.unmount(volume, "successor")
    node.unstage(volume)
    node.unpublish(volume)
    node.delete(volume)
    assert (node.mounts(), node.loops()) == ([], [])


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_the_next_pod_has_a_file_system_that_had_shut_down_anew(node: CsiNode, kind: str) -> None:
    """As they do when their log cannot be written. The device is in order, and the kubelet does not
    stage again.
    """
    capability = mount_capability(kind)
    volume = node.create(f"shut-down-{kind}", capability)
    target = node.use(volume, capability)
    (target / "file").write_bytes(b"f" * MIB)
    node.shell(f"sync -f {target}; xfs_io -x -c shutdown {target}")
    node.unmount(volume)
    successor = node.mount(volume, capability, "successor")
    assert (successor / "file").read_bytes() == b"f" * MIB
    node.unmount(volume, "successor")
    node.unstage(volume)
    node.unpublish(volume)
    node.delete(volume)


def test_what_is_left_of_a_raw_device_is_in_nobodys_way(node: CsiNode) -> None:
    """The agent was replaced without a drain, and the next volume has the device's number."""
    lost, other = node.create("left-raw", BLOCK), node.create("left-other", MOUNT)
    node.use(lost, BLOCK)
    with AgentClient(node.agent_socket) as agent:
        agent.detach(volume_id=node.devices()[0].volume_id, force=True)
    context = node.publish(other, MOUNT)
    with contextlib.suppress(grpc.RpcError):  # refused while the pod has that number
        node.stage(other, MOUNT, context)
    node.end_use(lost)
    node.stage(other, MOUNT, context)
    node.mount(other, MOUNT)
    node.end_use(other)
    for volume in (lost, other):
        node.delete(volume)
    assert (node.mounts(), node.loops()) == ([], [])


def test_the_next_pod_has_what_a_failed_call_had_taken_away_already(node: CsiNode) -> None:
    """The device was lost, its remains are gone, and to attach it again had failed."""
    volume = node.create("taken-away", MOUNT)
    (node.use(volume, MOUNT) / "file").write_bytes(b"f")
    node.unmount(volume)
    node.shell(f"umount {node.staging_path(volume)}")
    with AgentClient(node.agent_socket) as agent:
        agent.detach(volume_id=node.devices()[0].volume_id, force=True)
    assert (node.mount(volume, MOUNT) / "file").read_bytes() == b"f"
    node.end_use(volume)
    node.delete(volume)


def test_an_agent_that_is_replaced_before_the_first_mkfs(node: CsiNode) -> None:
    """The volume stays new: who opens it again has it as it was published."""
    volume = node.create("replaced-before-mkfs", MOUNT)
    context = node.publish(volume, MOUNT)
    with pytest.raises(grpc.RpcError):
        node.stage(volume, MOUNT, context, node.directory / "missing")  # it is attached
    node.restart_agent()
    node.stage(volume, MOUNT, context)
    target = node.mount(volume, MOUNT)
    (target / "file").write_bytes(b"f")
    node.end_use(volume)
    node.delete(volume)


def test_a_device_that_nobody_will_unstage_goes(node: CsiNode) -> None:
    """What never was staged is never unstaged: the controller takes the volume from the node."""
    flawed = mount_capability("xfs", mount_flags=("nonsense",))
    volume = node.create("never-staged", flawed)
    with pytest.raises(grpc.RpcError, match="nonsense"):
        node.stage(volume, flawed, node.publish(volume, flawed))
    assert node.loops()
    node.unpublish(volume)
    eventually(lambda: not node.devices() and not node.loops())
    node.staging_path(volume).rmdir()
    node.delete(volume)


def test_a_repair_by_hand_is_left_alone(node: CsiNode) -> None:
    """As docs/reference/csi.md says it: end the pod, attach, repair, detach, start the pod."""
    volume = node.create("by-hand", MOUNT)
    node.use(volume, MOUNT)
    number = node.devices()[0].volume_id
    with AgentClient(node.agent_socket) as agent:
        with pytest.raises(ConflictError, match="published to this node"):
            agent.attach(volume_id=number)
        node.end_use(volume)
        device = agent.attach(volume_id=number)
        node.unpublish(volume)  # again, as the attacher does
        with pytest.raises(grpc.RpcError, match="curve volume detach"):
            node.publish(volume, MOUNT)
        node.shell(f"e2fsck -f -y {device.device}")
        assert [each.state for each in node.devices()] == [agent_pb2.DEVICE_STATE_SERVING]
        agent.detach(volume_id=number)
    node.use(volume, MOUNT)
    node.end_use(volume)
    node.delete(volume)
