"""Inside a guest: the node agent with ublk devices, at first without the module.

It runs on Linux 6.12, whose driver cannot resize a device, and on a later kernel, where ublk is the
automatic choice. Reports on the console like agent_guest.py, and shares steps with nbd_guest.py.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness.programs.pauses import paused
from harness.wait import eventually
from vm import nbd_guest as common
from vm.agent_guest import HOME, MOUNT, STEP_SECONDS, run, say, start_agent, start_cluster, step
from vm.limits_guest import start_read, start_successor, start_unanswered_read
from vm.nbd_guest import MIB, chunkserver_pid, holder_pid, refused, requests, serves, worker_pid

from curve_py.client import Cluster
from curve_py.client.agent import AgentClient
from curve_py.errors import ConflictError, CurveError, UnsupportedError
from curve_py.host.doctor import examine, kernel_version
from curve_py.linux import kernel_ublk
from curve_py.local.processes import has_ended
from curve_py.proto import agent_pb2 as pb

RESIZES = kernel_version() >= (6, 16)
VERIFY = ("--direct=1", "--ioengine=libaio", "--verify=crc32c", "--verify_state_save=0")


def attach(agent: AgentClient, name: str = "v") -> pb.Device:
    return agent.attach(volume_name=name, device_type=pb.DEVICE_TYPE_UBLK, seconds=STEP_SECONDS)


def detach(agent: AgentClient, name: str = "v", force: bool = False) -> None:
    assert agent.detach(volume_name=name, force=force, seconds=STEP_SECONDS)


def entry_of(device: pb.Device) -> Path:
    return Path("/sys/block", Path(device.device).name)


def load_module(agent: AgentClient) -> None:
    assert kernel_ublk.CONTROL in refused(lambda: attach(agent), UnsupportedError)
    common.load_module("ublk_drv")
    found = examine()
    assert found.chosen == ("ublk" if RESIZES else "fuse"), found
    assert agent.doctor().chosen == pb.DEVICE_TYPE_UBLK


def attach_partitioned(cluster: Cluster, agent: AgentClient) -> pb.Device:
    partition = bytes.fromhex("00000000 83000000 00010000 00010000")
    with cluster.volumes().open("v") as volume:
        volume.write(0, bytes(446) + partition + bytes(48) + b"\x55\xaa")
    device = attach(agent)
    sizes = run("blockdev", "--getsize64", "--getss", device.device).split()
    assert sizes == [str(256 * MIB), "4096"], sizes
    assert not list(entry_of(device).glob("ublkb*"))
    common.has_settings(device, optimal_io_size="65536", read_ahead_kb="128")
    common.set_read_ahead(agent)
    assert "[none]" in (entry_of(device) / "queue/scheduler").read_text()
    return device


def zeroing_keeps_allocation(cluster: Cluster, agent: AgentClient) -> None:
    device = attach(agent, "raw").device
    run("dd", "if=/dev/urandom", f"of={device}", "bs=1M", "count=2", "seek=1", "oflag=direct")
    run("blkdiscard", "-f", "-z", device)
    run("cmp", "-n", str(4 * MIB), device, "/dev/zero")
    run("blkdiscard", "-f", "-l", str(2 * MIB), device)
    detach(agent, "raw")
    with cluster.volumes().open("raw") as volume:
        allocated = int.from_bytes(volume.block_status(0, volume.size)).bit_count() * 4096
    assert allocated == MIB, allocated


def under_load(device: pb.Device, action: Callable[[], object]) -> None:
    def wait_for_requests() -> None:
        done = requests(device.device)
        eventually(
            lambda: requests(device.device) > done + 300 or load.poll() is not None,
            "no I/O",
            seconds=STEP_SECONDS,
            pause_seconds=0.5,
        )

    # fmt: off
    command = [
        "fio", "--name=job", f"--filename={MOUNT}/file", "--rw=randwrite", "--bs=16k", "--size=8M",
        "--iodepth=16", "--rate_iops=100", "--verify_backlog=32", "--verify_fatal=1",
        "--time_based", f"--runtime={STEP_SECONDS}", "--output-format=json", *VERIFY,
    ]
    # fmt: on
    load = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    wait_for_requests()
    action()
    wait_for_requests()
    has_failed = load.poll() is not None
    load.send_signal(signal.SIGINT)
    said = load.communicate(timeout=STEP_SECONDS)[0]
    (job,) = json.loads(said[said.index("{") :])["jobs"]
    assert not has_failed, job["error"]
    assert job["error"] == 0
    assert job["read"]["total_ios"] > 0


def grow(cluster: Cluster, agent: AgentClient, device: pb.Device) -> None:
    cluster.volumes().resize("v", "512MiB")
    if not RESIZES:
        said = refused(
            lambda: agent.refresh(volume_name="v", seconds=STEP_SECONDS), UnsupportedError
        )
        assert "6.16" in said
        return
    eventually(
        lambda: int(run("blockdev", "--getsize64", device.device)) == 512 * MIB,
        "no growth",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    run("resize2fs", device.device)
    size = os.statvfs(MOUNT)
    assert size.f_blocks * size.f_frsize > 400 * MIB


def kill_with_full_queue(agent: AgentClient) -> None:
    """The writes need more tags and more buffers than the device has."""
    device = attach(agent, "raw")
    (entry_of(device) / "queue/nomerges").write_text("2")
    job = ["--name=job", f"--filename={device.device}", "--rw=randwrite", "--bs=68k", "--size=24M"]
    with paused(chunkserver_pid()):
        load = subprocess.Popen(["fio", *job, "--iodepth=300", *VERIFY], stdout=subprocess.DEVNULL)
        in_flight = entry_of(device) / "inflight"
        eventually(
            lambda: int(in_flight.read_text().split()[1]) >= 255,
            "the queue does not fill",
            seconds=STEP_SECONDS,
            pause_seconds=0.5,
        )
        os.kill(worker_pid(holder_pid()), signal.SIGKILL)
    assert load.wait(STEP_SECONDS) == 0
    eventually(
        lambda: serves(agent), "a device is not taken up", seconds=STEP_SECONDS, pause_seconds=0.5
    )
    assert attach(agent, "raw").epoch > device.epoch


def held_by_loop_device(agent: AgentClient, device: pb.Device) -> None:
    """As with the kubelet, the path of the backing file does not name the device."""
    alias = HOME / "alias"
    alias.touch()
    run("mount", "--bind", device.device, str(alias))
    loop = run("losetup", "--find", "--show", str(alias)).strip()
    run("umount", "--lazy", str(alias))
    refused(lambda: detach(agent), ConflictError)
    run("losetup", "--detach", loop)


def start_waiting_read(file, *options: str) -> subprocess.Popen[bytes]:
    command = ["dd", "bs=4k", "count=1", *options]
    reader = subprocess.Popen(
        command, stdin=file, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    )
    stack = Path(f"/proc/{reader.pid}/stack")
    eventually(
        lambda: "blkdev_read_iter" in stack.read_text(),
        "the read does not wait",
        seconds=STEP_SECONDS,
        pause_seconds=0.5,
    )
    return reader


def force_without_record(agent: AgentClient, holder: int) -> None:
    def is_forgotten() -> bool:
        with contextlib.suppress(CurveError):
            return not agent.list().devices
        return False

    device = attach(agent)
    with open(device.device, "rb") as file, open(device.device, "rb") as direct_file:
        (HOME / f"agent/records/{device.volume_uuid}.json").unlink()
        os.kill(holder, signal.SIGHUP)
        eventually(
            lambda: is_forgotten() and bool(kernel_ublk.quiesced()),
            "it is still served",
            seconds=STEP_SECONDS,
            pause_seconds=0.5,
        )
        direct = start_waiting_read(direct_file, "iflag=direct")
        cached = start_waiting_read(file)  # last, because it holds a lock that dd's lseek needs
    assert not agent.detach(volume_name="v", seconds=STEP_SECONDS)
    assert not agent.detach(volume_name="raw", force=True, seconds=STEP_SECONDS)
    assert (cached.poll(), direct.poll()) == (None, None)
    detach(agent, force=True)
    assert direct.wait(STEP_SECONDS) != 0
    # A removed device has no size, so the page cache may report its end instead of an error.
    assert cached.communicate(timeout=STEP_SECONDS)[0] == b""
    assert not entry_of(device).exists()


def force_without_cluster(agent: AgentClient) -> None:
    device = attach(agent, "raw")
    with open(device.device, "rb"), paused(chunkserver_pid()):
        reader = start_unanswered_read(device)
        detach(agent, "raw", force=True)
        assert reader.wait(STEP_SECONDS) != 0
        assert not entry_of(device).exists()


def stolen_without_agent(cluster: Cluster, agent: AgentClient, holder: int) -> None:
    device = attach(agent)
    with paused(holder):
        os.kill(worker_pid(holder), signal.SIGKILL)
        reader = start_read(device)
        cluster.volumes().open("v", steal=True).close()
    assert reader.wait(STEP_SECONDS) != 0
    eventually(lambda: is_lost(agent), "it is not lost", seconds=STEP_SECONDS, pause_seconds=0.5)
    detach(agent)


def is_lost(agent: AgentClient) -> bool:
    with contextlib.suppress(CurveError):
        return bool(agent.list().devices[0].state == pb.DEVICE_STATE_LOST)
    return False


def removed_by_another_program(agent: AgentClient) -> None:
    kernel_ublk.remove(int(attach(agent).device.removeprefix("/dev/ublkb")))
    eventually(lambda: is_lost(agent), "it is not lost", seconds=STEP_SECONDS, pause_seconds=0.5)
    detach(agent)


def stop_agents(agent: AgentClient, holder: int) -> None:
    """The superseded agent stops first, because it would take the devices over."""
    if (superseded := holder_pid()) != holder:
        os.kill(superseded, signal.SIGTERM)
        eventually(lambda: has_ended(superseded), "it does not stop", seconds=STEP_SECONDS)
    common.stop_under_killed_readers(agent, holder, v=pb.DEVICE_TYPE_UBLK, raw=pb.DEVICE_TYPE_FUSE)


def nothing_left() -> None:
    left = [*Path("/sys/class/ublk-char").iterdir(), *Path("/dev").glob("ublk[bc]*")]
    assert not left, left
    log = run("dmesg")
    assert "ublk_drv.c" not in log, log[-3000:]


def main() -> None:
    os.chdir("/")
    os.environ["CURVE_IO_THREADS"] = "2"
    os.environ["CURVE_STOP_SECONDS"] = "5"
    if not RESIZES:
        os.environ["CURVE_DEVICE_TYPE"] = "ublk"
    say(f"NOTE kernel {os.uname().release}")
    step("cluster", start_cluster)
    agent = step("agent", start_agent)
    with Cluster.connect(HOME / "c") as cluster:
        for name in ("v", "raw"):
            cluster.volumes().create(name, "256MiB")
        step("ublk needs its module, and is chosen if it is recent", lambda: load_module(agent))
        device = step("a device without partitions", lambda: attach_partitioned(cluster, agent))
        step("discard and zeroing", lambda: common.discard(device.device))
        step("zeroing allocates nothing", lambda: zeroing_keeps_allocation(cluster, agent))
        step("mkfs", lambda: run("mkfs.ext4", "-q", device.device))
        step("mount", lambda: run("mount", device.device, str(MOUNT)))
        holders: list[int] = []
        for title, action in {
            "growth" if RESIZES else "growth is refused": lambda: grow(cluster, agent, device),
            "the worker is killed with a full queue": lambda: kill_with_full_queue(agent),
            "a new agent takes over": lambda: holders.append(start_successor("next")),
        }.items():
            step(f"under fio: {title}", lambda action=action: under_load(device, action))
        step("no detach while mounted", lambda: refused(lambda: detach(agent), ConflictError))
        kept = {"write_cache": "write through", "read_ahead_kb": "2048", "wbt_lat_usec": "100000"}
        step("the settings have survived", lambda: common.has_settings(device, **kept))
        step("unmount", lambda: run("umount", str(MOUNT)))
        step("no detach while it is open", lambda: common.is_held(agent, device.device))
        step("no detach under a loop device", lambda: held_by_loop_device(agent, device))
        step("detach", lambda: detach(agent))
        step("read-only, fsck", lambda: common.read_only(agent))
        step("512-byte sectors", lambda: common.small_sectors(cluster, agent, pb.DEVICE_TYPE_UBLK))
        step("no error in the kernel's log", common.no_errors_before_theft)
        step("forced detach while the cluster is down", lambda: force_without_cluster(agent))
        step("a volume that is taken over is lost", lambda: common.stolen(cluster, agent))
        step("also between two workers", lambda: stolen_without_agent(cluster, agent, *holders))
        step("a device that is removed is lost", lambda: removed_by_another_program(agent))
        step("forced detach without a record", lambda: force_without_record(agent, *holders))
        step("forced detach under a killed reader", lambda: common.force_under_killed_reader(agent))
        step("the agents stop under killed readers", lambda: stop_agents(agent, *holders))
        step("no record is left", common.nothing_left)
        step("no device is left", nothing_left)


if __name__ == "__main__":
    main()
