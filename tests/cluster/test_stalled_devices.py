"""What must end although a device's I/O stands still. (ublk and nbd: tests/vm.)"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.nodes.agent import WAIT_SECONDS, fails, shell
from harness.nodes.stalls import stalled, start_killed_reader
from harness.wait import eventually

from csi_driver.mounter.commands import probe
from csi_driver.mounter.programs import CommandError
from curve_py.client.agent import AgentClient
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError, CurveTimeoutError
from curve_py.host.diagnostics import of_host
from curve_py.host.diagnostics.archive import Archive
from curve_py.linux.device_users import describe_users
from curve_py.linux.programs import run_program
from curve_py.proto import agent_pb2 as pb

MIB = 1 << 20


def attach(node, volume):
    return node.agent.attach(volume_name=volume, device_type=pb.DEVICE_TYPE_FUSE).device


def stall(cluster):
    return stalled(cluster.pids("chunkserver").values())


def has_requests(device):
    return Path("/sys/block", Path(device).name, "inflight").read_text().split() != ["0", "0"]


@pytest.mark.parametrize("meanwhile", ["nothing", "a refresh", "a new worker"])
def test_a_forced_detach_frees_a_killed_reader(cluster, node, volumes, volume, meanwhile):
    device, worker = attach(node, volume), node.worker
    with (
        AgentClient(node.agent.socket) as other,
        ThreadPoolExecutor(1) as pool,
        stall(cluster),
    ):
        if meanwhile == "a new worker":  # which waits for its fence
            os.kill(worker, signal.SIGKILL)
            eventually(lambda: node.worker not in (0, worker) and node.answers(), "no successor")
        reader = start_killed_reader(device)
        if meanwhile == "a refresh":  # which has the volume's turn, and cannot open the device
            volumes.resize(volume, 32 * MIB)
            refresh = pool.submit(other.refresh, volume_name=volume)
            with pytest.raises(TimeoutError):
                refresh.result(0.5)
        assert reader.poll() is None
        assert node.agent.detach(volume_name=volume, force=True)
        reader.wait(WAIT_SECONDS)
        assert not node.agent.list().devices
    assert not volumes.get(volume).attachments
    shell(f"dd if=/bin/sh of={attach(node, volume)} bs=4k count=1 oflag=direct")


def test_a_probe_leaves_no_killed_reader(cluster, node, volume):
    device = attach(node, volume)
    with ThreadPoolExecutor(1) as pool, stall(cluster):
        probing = pool.submit(probe, device, 0.1)
        eventually(lambda: has_requests(device), "it does not read")
        with pytest.raises(TimeoutError):
            probing.result(1.5)
        node.agent.detach(volume_name=volume, force=True)
        assert isinstance(probing.exception(), CommandError)


def test_a_time_limit_ends_the_wait_for_a_program_that_cannot_be_killed(cluster, node, volume):
    device = attach(node, volume)
    with stall(cluster):
        start_killed_reader(device)
        with pytest.raises(CurveTimeoutError):
            run_program("blkid", "-p", device, seconds=0.5)
        with pytest.raises(ConflictError, match="in flight"):
            node.agent.detach(volume_name=volume)
        assert node.state(volume) == pb.DEVICE_STATE_SERVING


def test_a_stalled_loop_device_does_not_hide_the_users_of_another(cluster, node, volume, tmp_path):
    """The kubelet stacks such a loop device on each block volume."""
    (tmp_path / "file").write_bytes(bytes(MIB))
    with contextlib.ExitStack() as undo:
        loops = []
        for below in (attach(node, volume), tmp_path / "file"):
            loops.append(shell(f"losetup --find --show {below}").strip())
            undo.callback(shell, f"losetup --detach {loops[-1]}")
        with open(loops[1], "rb"), stall(cluster):
            start_killed_reader(loops[0])
            assert f"process {os.getpid()} " in describe_users(os.stat(loops[1]).st_rdev)


def test_diagnostics_end_while_lsblk_waits(cluster, node, volume, tmp_path, monkeypatch):
    monkeypatch.setattr(of_host, "_SYSTEM_SECONDS", 1)
    device = attach(node, volume)
    setting = Path("/sys/block", Path(device).name, "queue/write_cache")
    with tarfile.open(tmp_path / "tar", "w") as tar, stall(cluster):
        start_killed_reader(device)
        writer = subprocess.Popen(["sh", "-c", f"echo write back >{setting}"])
        waits_in = Path(f"/proc/{writer.pid}/wchan")
        eventually(lambda: writer.poll() is not None or "freeze" in waits_in.read_text())
        archive = Archive(tar, str)
        of_host.add_host(archive, ClusterDirectory(cluster.directory), 0)
        assert node.agent.detach(volume_name=volume, force=True)
        writer.wait(WAIT_SECONDS)
    assert "host/disks.txt" in archive.names or "lsblk" in archive.missing["host/disks.txt"]
    assert "host/settings/cluster.json" in archive.names


def test_the_holder_does_not_wait_for_ever_for_its_worker(node, volume):
    code = "import sys, node_agent.holder as it; it._REMOVAL_SECONDS = 0.5; del sys.argv[0]"
    node.stop()
    node.start(["env", "CURVE_STOP_SECONDS=0", sys.executable, "-c", f"{code}; exit(it.main())"])
    try:
        device, worker = attach(node, volume), node.worker
        with stalled([worker]):
            node.stop()
        assert node.holder.returncode == 1
        assert fails(f"dd if={device} of=/dev/null bs=4k count=1 iflag=direct")
    finally:
        node.start()
