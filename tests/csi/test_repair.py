"""What the kubelet does not put right by itself: lost devices, failed staging, and damage."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from harness.nodes.csi import (
    MIB,
    CsiNode,
    Mode,
    block_capability,
    mount_capability,
    refusal,
    remove,
    unmount_by_hand,
)
from harness.nodes.damage import NAMELESS_DIRECTORY, damage, request_repair
from harness.wait import eventually

from curve_py.client.agent import AgentClient
from curve_py.errors import ConflictError
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.repairs import RUNS_MAX, repair_of

MOUNT, BLOCK = mount_capability(), block_capability()
XFS = mount_capability("xfs")
REFUSED = grpc.StatusCode.FAILED_PRECONDITION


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
    unmount_by_hand(node.staging_path(volume))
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
    """End the pod, attach, repair, detach, start the pod."""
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


def with_a_file(node, name, capability=MOUNT):
    volume = node.create(name, capability, 320 * MIB)
    node.shell(f"cd {node.use(volume, capability)}; mkdir d; echo kept >d/file")
    node.end_use(volume)
    return volume


def snapshots_of(cluster, name):
    return [each["name"] for each in cluster.curve("snapshot", "list", name)["snapshots"]]


def remove_with_snapshots(cluster, node, name, volume):
    cluster.curve("snapshot", "delete", *snapshots_of(cluster, name))
    remove(node, volume)


def test_the_printed_command_repairs_once_and_can_be_undone(cluster, node):
    volume = with_a_file(node, "nameless")
    damage(node, volume, NAMELESS_DIRECTORY)
    said = refusal(REFUSED, node.use, volume, MOUNT)
    assert "is damaged" in said
    assert not snapshots_of(cluster, "nameless")
    program, *words = re.search("`(.*)`", said)[1].split()
    with subprocess.Popen(
        [Path(sys.executable).with_name(program), *words],
        env=os.environ | {"CURVE_DIR": str(cluster.directory)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    ) as command:
        try:
            assert "The repair begins if" in command.stderr.readline()
            request_repair(cluster, "nameless")  # a second request joins the first
            target = node.use(volume, MOUNT)
            printed = command.communicate(timeout=120)[0]
        finally:
            command.kill()
    assert command.returncode == 0
    assert "Unconnected directory inode" in printed
    assert [each.read_text() for each in target.glob("lost+found/*/file")] == ["kept\n"]
    node.end_use(volume)

    back, delete = (each.split()[1:] for each in re.findall("`(.*)`", printed))
    cluster.curve(*back)
    assert "is damaged" in refusal(REFUSED, node.use, volume, MOUNT)  # the consent is used up
    assert snapshots_of(cluster, "nameless") == delete[2:] == back[2:]
    cluster.curve(*delete)
    remove(node, volume)


def test_health_names_damage_until_it_is_repaired_or_the_volume_leaves(cluster, node):
    def findings():
        found = connected.health().findings
        return [each for each in found if each.subject == "node-1/told"]

    volume = with_a_file(node, "told")
    damage(node, volume, NAMELESS_DIRECTORY)
    with cluster.connect() as connected:
        refusal(REFUSED, node.use, volume, MOUNT)
        [found] = eventually(findings)
        assert found.code == "file_system_damaged"
        assert "`curve volume repair told`" in found.remedy
        node.unpublish(volume)  # the kubelet does not unstage after a failure
        eventually(lambda: "file_system_damaged" not in str(findings()))

        refusal(REFUSED, node.use, volume, MOUNT)
        eventually(lambda: "file_system_damaged" in str(findings()))
        request_repair(cluster, "told")
        node.use(volume, MOUNT)
        eventually(lambda: not findings())
    remove_with_snapshots(cluster, node, "told", volume)


def test_a_mounted_file_system_waits_and_its_log_is_replayed(cluster, node):
    volume = node.create("dirty-log", XFS, 320 * MIB)
    target = node.use(volume, XFS)
    request_repair(cluster, "dirty-log")
    node.use(volume, XFS)
    assert not snapshots_of(cluster, "dirty-log")
    assert (
        "has not ended" in cluster.run("volume", "repair", "dirty-log", "--last", json=False).stderr
    )
    node.shell(f"cd {target}; echo kept >file; sync file; xfs_io -x -c 'shutdown -f' .")
    node.end_use(volume)
    assert (node.use(volume, XFS) / "file").read_text() == "kept\n"
    output = cluster.curve("volume", "repair", "dirty-log", "--last")["output"]
    assert "The kernel has replayed the log" in output
    assert "$ xfs_repair -L" not in output
    remove_with_snapshots(cluster, node, "dirty-log", volume)


def test_a_log_that_cannot_be_replayed_is_discarded(cluster, node):
    volume = with_a_file(node, "bad-log", XFS)
    node.shell(f"cd {node.use(volume, XFS)}; touch new; xfs_io -x -c 'shutdown -f' .")
    node.end_use(volume)
    damage(node, volume, "xfs_db -x -c 'agf 0' -c 'write -c magicnum 0' $device")
    assert "`curve volume repair bad-log`" in refusal(REFUSED, node.use, volume, XFS)
    request_repair(cluster, "bad-log")
    assert (node.use(volume, XFS) / "d/file").read_text() == "kept\n"
    assert "it is discarded" in cluster.curve("volume", "repair", "bad-log", "--last")["output"]
    cluster.curve("snapshot", "delete", *snapshots_of(cluster, "bad-log"))
    assert cluster.curve("volume", "repair", "bad-log", "--last")["snapshots"] == []
    remove(node, volume)


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_a_superblock_is_restored(cluster, node, kind):
    name, capability = f"headless-{kind}", mount_capability(kind)
    volume = with_a_file(node, name, capability)
    damage(node, volume, "dd if=/dev/zero of=$device bs=4k count=1 conv=fsync")
    assert f"`curve volume repair {name}`" in refusal(REFUSED, node.use, volume, capability)
    request_repair(cluster, name)
    assert (node.use(volume, capability) / "d/file").read_text() == "kept\n"
    remove_with_snapshots(cluster, node, name, volume)


def test_a_small_ext4_gets_a_new_superblock(cluster, node):
    volume = node.create("small", MOUNT, 64 * MIB)
    node.shell(f"cd {node.use(volume, MOUNT)}; echo kept >file; xfs_io -x -c 'shutdown -f' .")
    node.end_use(volume)
    damage(node, volume, "dd if=/dev/zero of=$device bs=4k count=1 conv=fsync")
    assert "`curve volume repair small`" in refusal(REFUSED, node.use, volume, MOUNT)
    request_repair(cluster, "small")
    assert "file" in os.listdir(node.use(volume, MOUNT))  # only the journal had its name
    assert "it is rebuilt" in cluster.curve("volume", "repair", "small", "--last")["output"]
    remove_with_snapshots(cluster, node, "small", volume)


def test_a_failed_repair_is_shown_and_not_repeated(cluster, node):
    volume = with_a_file(node, "wiped")
    damage(node, volume, "blkdiscard -f $device")
    request_repair(cluster, "wiped")
    assert "e2fsck could not repair it" in refusal(REFUSED, node.use, volume, MOUNT)
    said = refusal(REFUSED, node.use, volume, MOUNT)
    assert "a repair cannot help" in said
    assert "volume repair" not in said
    (snapshot,) = snapshots_of(cluster, "wiped")
    shown = cluster.run("volume", "repair", "wiped", "--last", json=False)
    assert shown.returncode == 1
    assert "Bad magic number" in shown.stderr
    assert f"curve snapshot rollback {snapshot}" in shown.stderr
    remove_with_snapshots(cluster, node, "wiped", volume)


def test_a_read_only_clone_is_repaired_by_its_first_node(cluster, node):
    readers = mount_capability("ext4", Mode.MULTI_NODE_READER_ONLY)
    source = with_a_file(node, "bad-source")
    damage(node, source, NAMELESS_DIRECTORY)
    request_repair(cluster, "bad-source")  # which is no consent for the clone
    clone = node.create("bad-clone", readers, 320 * MIB, source)
    assert "`curve volume repair bad-clone`" in refusal(REFUSED, node.use, clone, readers)
    request_repair(cluster, "bad-clone")
    assert list(node.use(clone, readers).glob("lost+found/*/file"))
    assert [each.read_only for each in node.devices()] == [True]
    remove_with_snapshots(cluster, node, "bad-clone", clone)
    remove(node, source)


def test_a_checker_outlasts_its_call_and_runs_again_after_a_crash(cluster, make_node, tmp_path):
    gate, waiting = tmp_path / "gate", tmp_path / "waiting"
    slow = tmp_path / "e2fsck"
    slow.write_text(
        f"""#!/bin/sh
        [ "$2" = -y ] && [ -e {gate} ] && echo $$ >{waiting} && exec sleep 600
        PATH=${{PATH#*:}} exec e2fsck "$@"
        """
    )
    slow.chmod(0o755)
    node = make_node("node-2", ("env", f"PATH={tmp_path}:{os.environ['PATH']}"))
    node.start()
    volume = with_a_file(node, "cut-off")
    damage(node, volume, NAMELESS_DIRECTORY)
    request_repair(cluster, "cut-off")
    gate.touch()
    context = node.publish(volume, MOUNT)
    with ThreadPoolExecutor() as pool:
        first = pool.submit(node.stage, volume, MOUNT, context)
        checker = int(eventually(lambda: waiting.exists() and waiting.read_text()))
        try:
            assert len(snapshots_of(cluster, "cut-off")) == 1
            refusal(grpc.StatusCode.ABORTED, node.stage, volume, MOUNT, context)
        finally:
            node.kill_driver()
            os.kill(checker, signal.SIGKILL)
        assert first.exception()
    gate.unlink()
    node.start_driver()
    assert list(node.use(volume, MOUNT).glob("lost+found/*/file"))
    assert len(cluster.curve("volume", "repair", "cut-off", "--last")["snapshots"]) == 2
    remove_with_snapshots(cluster, node, "cut-off", volume)


def test_each_run_has_one_snapshot_and_the_runs_have_an_end(cluster, node):
    volume_id = with_a_file(node, "ever-cut")
    with cluster.connect() as library:
        number = library.volumes().get("ever-cut").volume_id

        def begin(run):
            header = {"request_id": f"ever-cut run {run:3}".encode()}
            request = pb.BeginRepairRequest(volume_id=number, header=header)
            volume = library.client.call("BeginRepair", request)
            return repair_of(volume.labels, volume.uuid)

        request_repair(cluster, "ever-cut")
        first = begin(0)
        request_repair(cluster, "ever-cut")
        assert begin(0) == first
        later = [begin(run + 1) for run in range(RUNS_MAX)]
    assert [each.state for each in later] == ["running"] * (RUNS_MAX - 1) + ["failed"]
    assert len(snapshots_of(cluster, "ever-cut")) == len(later[-1].snapshots) == RUNS_MAX
    remove_with_snapshots(cluster, node, "ever-cut", volume_id)
