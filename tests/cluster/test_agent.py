"""Volumes as block devices: file systems, growth, discards, agents that are killed, fencing."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.nodes.agent import WAIT_SECONDS, Node, fails, fio, shell
from harness.wait import eventually

from curve_py.base.types import volume_uuid
from curve_py.client import AttachmentInfo, AttachMode
from curve_py.client.agent import AgentClient
from curve_py.client.core.attachment import attach_request
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import (
    ConflictError,
    CurveError,
    NotFoundError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.linux import kernel_nbd
from curve_py.local.processes import has_ended
from curve_py.proto import agent_pb2 as pb

MIB = 1 << 20


@pytest.fixture(scope="module")
def node(cluster: RunningCluster) -> Iterator[Node]:
    made = Node(cluster.directory, "node-a")
    yield made
    made.close()


@pytest.fixture
def volume(cluster: RunningCluster, node: Node) -> Iterator[str]:
    name = f"agent-{uuid.uuid4().hex[:8]}"
    cluster.curve("volume", "create", name, "400MiB")
    yield name
    node.clean()
    cluster.run("volume", "delete", name, "--force")


def test_a_device_is_made_once_and_goes(cluster: RunningCluster, node: Node, volume: str) -> None:
    device = node.agent.attach(volume_name=volume)
    again = node.agent.attach(volume_id=device.volume_id, volume_uuid=device.volume_uuid)
    assert again == device
    assert os.path.realpath(device.link) == device.device
    assert int(shell(f"blockdev --getsize64 {device.device}")) == device.size_bytes == 400 * MIB
    assert shell(f"blockdev --getss {device.device}").strip() == "4096"
    backing = Path(f"/sys/block/{Path(device.device).name}/loop/backing_file").read_text()
    assert backing.strip() == f"/curve:{device.volume_uuid}"
    with pytest.raises(ConflictError):
        node.agent.attach(volume_name=volume, read_only=True)
    with pytest.raises(ConflictError):
        node.agent.attach(volume_name=volume, volume_uuid="0")
    with pytest.raises(NotFoundError):
        node.agent.attach(volume_name="no-such-volume")
    with pytest.raises(ConflictError):
        node.agent.attach(volume_name=volume, device_type=pb.DEVICE_TYPE_NBD)
    (attachment,) = attachments(cluster, volume)
    assert attachment.node_id == "node-a"
    assert node.agent.detach(volume_name=volume)
    assert not node.agent.detach(volume_name=volume)
    assert not os.path.lexists(device.link)
    assert not attachments(cluster, volume)


def test_of_two_volumes_with_one_name_the_later_one_is_meant(
    cluster: RunningCluster, node: Node, volume: str
) -> None:
    old = node.agent.attach(volume_name=volume)
    cluster.curve("volume", "delete", volume, "--force")
    eventually(lambda: node.state(volume) == pb.DEVICE_STATE_LOST, "it is not lost")
    cluster.curve("volume", "create", volume, "64MiB")
    assert node.agent.attach(volume_name=volume).volume_id != old.volume_id
    assert node.agent.refresh(volume_name=volume).size_bytes == 64 * MIB
    assert node.agent.detach(volume_name=volume)
    (left,) = (d for d in node.agent.list().devices if d.volume_name == volume)
    assert left.volume_id == old.volume_id
    assert node.agent.detach(volume_name=volume)


def test_calls_for_one_volume_wait_for_each_other(node: Node, volume: str) -> None:
    with ThreadPoolExecutor(8) as pool:
        for _ in range(3):
            made = [pool.submit(node.agent.attach, volume_name=volume) for _ in range(8)]
            assert len({each.result().device for each in made}) == 1
            gone = [pool.submit(node.agent.detach, volume_name=volume) for _ in range(8)]
            assert {each.result() for each in gone} >= {True}
            assert not any(each.volume_name == volume for each in node.agent.list().devices)


@pytest.mark.skipif(not kernel_nbd.missing(), reason="this kernel has nbd: see tests/vm")
def test_without_the_module_the_error_says_so(
    cluster: RunningCluster, node: Node, volume: str
) -> None:
    with pytest.raises(UnsupportedError, match="nbd"):
        node.agent.attach(volume_name=volume, device_type=pb.DEVICE_TYPE_NBD)
    assert not attachments(cluster, volume)
    assert not list((node.directory / "records").iterdir())
    assert not list((node.directory / "devices").iterdir())


def allocated(cluster: RunningCluster, volume: str) -> int:
    """Bytes, replicas counted."""
    with cluster.connect() as connected:
        return connected.volumes().usage(volume).allocated_bytes


def attachments(cluster: RunningCluster, volume: str) -> tuple[AttachmentInfo, ...]:
    with cluster.connect() as connected:
        return connected.volumes().get(volume).attachments


def may_resize_mounted_ext4() -> bool:
    """The kernel wants CAP_SYS_RESOURCE for it, which root in a container has not."""
    status = Path("/proc/self/status").read_text()
    return bool(int(status.partition("CapEff:")[2].split()[0], 16) >> 24 & 1)


@pytest.mark.parametrize("kind", ["ext4", "xfs"])
def test_file_systems(cluster: RunningCluster, node: Node, volume: str, kind: str) -> None:
    device = node.agent.attach(volume_name=volume).device
    shell(f"mkfs.{kind} -q {device}")
    point = node.mount(device)
    shell(f"dd if=/dev/urandom of={point}/a bs=1M count=40 conv=fsync status=none")
    checksum = shell(f"dd if={point}/a bs=1M iflag=direct | sha256sum")
    with pytest.raises(ConflictError):
        node.agent.detach(volume_name=volume)  # it is mounted
    # Grows while it is mounted.
    cluster.curve("volume", "resize", volume, "600MiB")
    eventually(
        lambda: int(shell(f"blockdev --getsize64 {device}")) == 600 * MIB, "it does not grow"
    )
    assert node.agent.refresh(volume_name=volume).size_bytes == 600 * MIB
    if kind == "xfs":
        shell(f"xfs_growfs {point}")
    elif may_resize_mounted_ext4():
        shell(f"resize2fs {device}")
    else:
        node.unmount(point)
        shell(f"e2fsck -f -p {device}; resize2fs {device}")
        point = node.mount(device)
    # More than it had before; only a little of it is written.
    shell(f"fallocate -l 430M {point}/b")
    shell(f"dd if=/dev/urandom of={point}/b bs=1M seek=410 count=20 conv=notrunc,fsync status=none")
    assert shell(f"sha256sum <{point}/a") == checksum
    # What is deleted comes back to the cluster, once it was written in the background.
    # All of it: 60 MiB, three times.
    eventually(
        lambda: allocated(cluster, volume) >= 180 * MIB, "it is not written in the background"
    )
    full = allocated(cluster, volume)
    shell(f"rm {point}/a {point}/b; sync -f {point}")

    def given_back() -> bool:
        shell(f"fstrim {point}")  # again: xfs frees what was deleted later, sync does not wait
        return allocated(cluster, volume) < full - 100 * MIB

    eventually(given_back, "the space does not come back")
    node.unmount(point)
    shell(f"e2fsck -f -n {device}" if kind == "ext4" else f"xfs_repair -n {device}")
    shell(f"blkdiscard -f {device}")
    eventually(lambda: allocated(cluster, volume) == 0, "not all of the space comes back")
    assert node.agent.detach(volume_name=volume)


def test_an_agent_is_killed_again_and_again_and_no_request_fails(node: Node, volume: str) -> None:
    """R12, R13: each successor has a new epoch and goes on where the last one was killed."""
    device = node.agent.attach(volume_name=volume)
    shell(f"mkfs.ext4 -q {device.device}")
    point = node.mount(device.device)
    job = (
        f"{fio()} --name=job --filename={point}/file --rw=randwrite --bsrange=4k-128k --direct=1 "
        "--ioengine=psync --numjobs=4 --size=8M --offset_increment=8M --randrepeat=0 "
        "--verify=crc32c --verify_backlog=64 --verify_fatal=1 --verify_state_save=0"
    )
    in_flight = Path("/sys/block", Path(device.device).name, "inflight")
    enough, kills = threading.Event(), 5

    def write_and_verify() -> None:
        while not enough.is_set():
            shell(job)

    with ThreadPoolExecutor(1) as thread:
        load = thread.submit(write_and_verify)
        try:
            for _ in range(kills):
                eventually(lambda: load.done() or in_flight.read_text().split() != ["0", "0"])
                node.kill_worker()
        finally:
            enough.set()
        load.result()
    (now,) = node.agent.list().devices
    assert now.device == device.device
    assert now.epoch >= device.epoch + kills
    node.unmount(point)
    shell(f"e2fsck -f -n {device.device}")
    assert node.agent.detach(volume_name=volume)


def io_thread_times(node: Node) -> Counter[str]:
    """The CPU time of each I/O thread."""
    times: Counter[str] = Counter()
    for task in Path(f"/proc/{node.worker}/task").iterdir():
        with contextlib.suppress(OSError):
            if (name := (task / "comm").read_text().strip()).startswith("curve-io-"):
                times[name] = int((task / "schedstat").read_text().split()[0])
    return times


def test_volumes_are_spread_over_threads(
    cluster: RunningCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("CURVE_IO_THREADS", "2")
    job = f"{fio()} --rw=randwrite --size=4M --direct=1 --ioengine=io_uring --iodepth=16"
    job += " --verify=crc32c --verify_fatal=1 --verify_state_save=0"
    with contextlib.closing(Node(cluster.directory, "node-threads")) as node:

        def busiest_thread(device: str) -> str:
            before = io_thread_times(node)
            shell(f"{job} --name={device}")
            return (io_thread_times(node) - before).most_common(1)[0][0]

        devices, counts = [], []
        with cluster.connect() as client:
            for name in ("thread-a", "thread-b", "thread-c"):
                client.volumes().create(name, "64MiB")
                path = node.agent.attach(volume_name=name).device
                devices.append(f"{name} --filename={path}")
                counts.append(len(io_thread_times(node)))
        assert counts == [1, 2, 2]
        assert list(map(busiest_thread, devices)) == ["curve-io-0", "curve-io-1", "curve-io-0"]
        counters = Path("/sys/block", Path(path).name, "stat")
        idle = counters.read_text()
        with ThreadPoolExecutor() as pool:
            loads = [pool.submit(shell, f"{job} --loops=4 --name={each}") for each in devices]
            eventually(lambda: counters.read_text() != idle, "fio does nothing")
            node.kill_worker()
            for load in loads:
                load.result()
        assert len(set(map(busiest_thread, devices))) == 2


@pytest.mark.long
def test_an_agent_is_killed_while_devices_come_and_go(cluster: RunningCluster, node: Node) -> None:
    """Whatever it was doing, the next one finds it: nothing is left behind or stands still."""
    names = [f"agent-{uuid.uuid4().hex[:8]}" for _ in range(3)]
    done: Counter[str] = Counter()
    ended = threading.Event()

    def use(name: str) -> None:
        with AgentClient(node.directory / "agent.sock") as agent:
            while not ended.is_set():
                with contextlib.suppress(CurveError):
                    device = agent.attach(volume_name=name, seconds=20).device
                    shell(f"dd if=/dev/urandom of={device} bs=64k count=2 oflag=direct status=none")
                    agent.detach(volume_name=name, seconds=20)
                    done[name] += 1
                time.sleep(0.01)

    try:
        for name in names:
            made = cluster.curve("volume", "create", name, "64MiB")["volume"]
            node.uuids.append(volume_uuid(node.cluster_id, made["volume_id"]))
        with ThreadPoolExecutor(len(names)) as threads:
            uses = [threads.submit(use, name) for name in names]
            for _ in range(6):
                before = done.total()
                eventually(lambda at=before: done.total() > at + 2, "nothing is done")  # type: ignore[misc]
                os.kill(node.worker, signal.SIGKILL)
                eventually(lambda: node.worker != 0, "no successor")
            ended.set()
            for each in uses:
                each.result()
        for name in names:
            node.agent.detach(volume_name=name)
        eventually(
            lambda: (
                not any(
                    a["node_id"] == "node-a"
                    for name in names
                    for a in cluster.curve("volume", "show", name)["volume"]["attachments"]
                )
            ),
            "attachments are left",
        )
        eventually(lambda: not node.loops(), "loop devices are left")
        assert not node.agent.list().devices
        assert not list((node.directory / "records").iterdir())
        assert not list((node.directory / "devices").iterdir())
    finally:
        ended.set()
        node.clean()
        for name in names:
            cluster.run("volume", "delete", name, "--force")


def test_a_new_worker_is_put_in_place_by_a_signal(
    cluster: RunningCluster, node: Node, volume: str
) -> None:
    device = node.agent.attach(volume_name=volume).device
    before = node.worker
    node.holder.send_signal(signal.SIGHUP)
    eventually(lambda: node.worker not in (0, before), "it is not replaced")
    shell(f"dd if=/dev/urandom of={device} bs=64k count=2 oflag=direct status=none")
    eventually(
        lambda: node.answers() and node.state(volume) == pb.DEVICE_STATE_SERVING, "not served"
    )
    with cluster.connect() as client:
        assert [each.host for each in client.volumes().get(volume).attachments] == ["node-a"]
    assert node.agent.detach(volume_name=volume)


def test_killed_workers_are_a_crash_loop_and_replaced_ones_are_not(
    cluster: RunningCluster, node: Node
) -> None:
    def loops_after(end: Callable[[], None]) -> list[str]:
        for _ in range(3):
            before = node.worker
            end()
            eventually(lambda old=before: node.worker not in (0, old) and node.answers())
        with cluster.connect() as client:
            return [each.subject for each in client.health().findings if each.code == "crash_loop"]

    assert loops_after(node.kill_worker) == ["node-a"]
    assert loops_after(lambda: node.holder.send_signal(signal.SIGHUP)) == []


def test_a_device_whose_record_cannot_be_read_is_left_as_it_is(
    cluster: RunningCluster, node: Node, volume: str
) -> None:
    device = node.agent.attach(volume_name=volume)
    shell(f"mkfs.ext4 -q {device.device}")
    point = node.mount(device.device)
    checksum = shell(f"dd if=/dev/urandom of={point}/a bs=1M count=20; sha256sum <{point}/a")
    record = node.directory / "records" / f"{device.volume_uuid}.json"
    content = record.read_text()
    record.write_text('{"x": 1}')
    try:
        node.kill_worker()
        for call in (node.agent.attach, node.agent.detach):
            with pytest.raises(ConflictError, match="cannot be read"):
                call(volume_name=volume)
        time.sleep(1)  # for what would take it away in the background
        backing = Path(f"/sys/block/{Path(device.device).name}/loop/backing_file").read_text()
        assert backing.strip() == f"/curve:{device.volume_uuid}"
        assert attachments(cluster, volume)
    finally:
        record.write_text(content)
        node.kill_worker()
    shell(f"sync -f {point}")
    assert shell(f"dd if={point}/a bs=1M iflag=direct | sha256sum") == checksum
    node.unmount(point)
    assert node.agent.detach(volume_name=volume)


def test_a_device_that_somebody_else_detached_is_lost_and_made_anew(
    node: Node, volume: str
) -> None:
    device = node.agent.attach(volume_name=volume).device
    shell(f"losetup -d {device}")
    eventually(lambda: node.state(volume) == pb.DEVICE_STATE_LOST, "it is not noticed")
    # The number may be somebody else's now: nobody is told it as this volume's.
    (lost,) = (d for d in node.agent.list().devices if d.volume_name == volume)
    assert (lost.device, lost.major, lost.minor) == ("", 0, 0)
    device = node.agent.attach(volume_name=volume).device
    shell(f"dd if=/dev/urandom of={device} bs=64k count=2 oflag=direct status=none")
    assert node.agent.detach(volume_name=volume)


def test_a_device_that_is_in_use_stays_when_its_user_goes(node: Node, volume: str) -> None:
    device = node.agent.attach(volume_name=volume).device
    held = os.open(device, os.O_RDONLY)
    try:
        with pytest.raises(ConflictError):
            node.agent.detach(volume_name=volume)
    finally:
        os.close(held)
    shell(f"dd if=/dev/urandom of={device} bs=64k count=2 oflag=direct status=none")
    assert node.state(volume) == pb.DEVICE_STATE_SERVING
    assert node.agent.detach(volume_name=volume)


def test_who_steals_a_volume_has_it_alone(cluster: RunningCluster, node: Node, volume: str) -> None:
    other = Node(cluster.directory, "node-b")
    try:
        mine = node.agent.attach(volume_name=volume)
        shell(f"dd if=/dev/urandom of={mine.device} bs=1M count=4 oflag=direct status=none")
        with pytest.raises(ConflictError):
            other.agent.attach(volume_name=volume)
        theirs = other.agent.attach(volume_name=volume, steal=True)
        assert fails(f"dd if=/dev/zero of={mine.device} bs=4k count=1 oflag=direct")
        assert fails(f"dd if={mine.device} of=/dev/null bs=4k count=1 iflag=direct")
        eventually(lambda: node.state(volume) == pb.DEVICE_STATE_LOST, "the loss is not seen")
        shell(f"dd if={theirs.device} of=/dev/null bs=1M count=4 iflag=direct status=none")
        # A successor of the fenced agent does not take it back.
        before = node.worker
        os.kill(before, signal.SIGKILL)
        eventually(lambda: node.worker not in (0, before), "no successor")
        eventually(
            lambda: node.answers() and node.state(volume) == pb.DEVICE_STATE_LOST, "not lost"
        )
        assert other.state(volume) == pb.DEVICE_STATE_SERVING
        assert node.agent.detach(volume_name=volume)
        shell(f"dd if=/dev/urandom of={theirs.device} bs=1M count=4 oflag=direct status=none")
        assert other.agent.detach(volume_name=volume)
    finally:
        other.close()


def test_two_agents_that_call_their_node_the_same(
    cluster: RunningCluster, node: Node, volume: str
) -> None:
    """A cloned machine: each leaves alone what the other has, and ends what it left itself."""
    mine = node.agent.attach(volume_name=volume)
    writes = subprocess.Popen(
        f"while dd if=/dev/zero of={mine.device} bs=64k count=16 oflag=direct; do sleep 0.1; done",
        shell=True,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    cluster.curve("volume", "create", f"{volume}-2", "64MiB")  # listed behind the first
    other = Node(cluster.directory, "node-a")
    try:
        with pytest.raises(ConflictError):
            other.agent.attach(volume_name=volume)
        other.agent.attach(volume_name=f"{volume}-2")
        (left,) = attachments(cluster, f"{volume}-2")
        assert other.agent.detach(volume_name=f"{volume}-2")
        with cluster.connect() as connected:
            request = attach_request(f"{volume}-2", AttachMode.EXCLUSIVE, left.holder)
            request.node_id = "node-a"
            connected.client.call("AttachVolume", request)
        other.kill_worker()
        eventually(lambda: not attachments(cluster, f"{volume}-2"), "what it left is not ended")
        assert node.state(volume) == pb.DEVICE_STATE_SERVING
        assert writes.poll() is None

        theirs = other.agent.attach(volume_name=volume, steal=True)
        eventually(lambda: node.state(volume) == pb.DEVICE_STATE_LOST, "the loss is not seen")
        before = node.worker
        os.kill(before, signal.SIGKILL)
        eventually(lambda: node.worker not in (0, before), "no successor")
        eventually(
            lambda: node.answers() and node.state(volume) == pb.DEVICE_STATE_LOST, "not lost"
        )
        shell(f"dd if=/dev/urandom of={theirs.device} bs=1M count=4 oflag=direct status=none")
        assert other.agent.detach(volume_name=volume)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(writes.pid, signal.SIGKILL)
        writes.wait()
        other.close()
        cluster.run("volume", "delete", f"{volume}-2", "--force")


def test_shared_and_read_only_devices(cluster: RunningCluster, node: Node, volume: str) -> None:
    other = Node(cluster.directory, "node-b")
    try:
        a = node.agent.attach(volume_name=volume, shared=True)
        b = other.agent.attach(volume_name=volume, shared=True)
        shell(f"dd if=/dev/urandom of={a.device} bs=4k count=8 oflag=direct status=none")
        read = "dd if={} bs=4k count=8 iflag=direct status=none | sha256sum"
        assert shell(read.format(a.device)) == shell(read.format(b.device))
        assert other.agent.detach(volume_name=volume)
        c = other.agent.attach(volume_name=volume, read_only=True)
        assert shell(read.format(a.device)) == shell(read.format(c.device))
        assert fails(f"dd if=/dev/zero of={c.device} bs=4k count=1 oflag=direct")
        assert other.agent.detach(volume_name=volume)
        assert node.agent.detach(volume_name=volume)
    finally:
        other.close()


@pytest.mark.parametrize(("role", "count"), [("metaserver", 3), ("chunkserver", 2)])
def test_a_device_that_waits_for_the_cluster_goes_by_force_and_stays_away(
    cluster: RunningCluster, node: Node, volume: str, role: str, count: int
) -> None:
    """The successor of its agent cannot attach: nobody answers, or the fence waits (R12)."""
    device = node.agent.attach(volume_name=volume)
    cluster.crash(*list(cluster.pids(role))[:count])
    try:
        before = node.worker
        os.kill(before, signal.SIGKILL)
        eventually(lambda: node.worker not in (0, before) and node.answers(), "no successor")
        assert node.state(volume) == pb.DEVICE_STATE_STARTING
        read = ["dd", f"if={device.device}", "of=/dev/null", "bs=4k", "count=1", "iflag=direct"]
        reader = subprocess.Popen(read, stderr=subprocess.DEVNULL)
        in_flight = Path("/sys/block", Path(device.device).name, "inflight")
        eventually(lambda: in_flight.read_text().split() != ["0", "0"], "it does not read")
        assert node.agent.detach(volume_name=volume, force=True)
        assert not node.agent.list().devices
        eventually(lambda: reader.poll() is not None, "its I/O waits on")
        assert reader.returncode != 0
    finally:
        cluster.up()
    eventually(lambda: not attachments(cluster, volume), "it is attached")
    device = node.agent.attach(volume_name=volume)
    shell(f"dd if=/dev/urandom of={device.device} bs=1M count=1 oflag=direct status=none")
    assert node.agent.detach(volume_name=volume)


def test_a_device_whose_requests_wait_goes_by_force_only(
    cluster: RunningCluster, node: Node, volume: str
) -> None:
    """Asked for without, the kernel would wait for them, and for nobody else."""
    device = node.agent.attach(volume_name=volume)
    cluster.crash(*list(cluster.pids("chunkserver"))[:2])
    try:
        write = ["dd", "if=/dev/zero", f"of={device.device}", "bs=4k", "count=1", "oflag=direct"]
        writer = subprocess.Popen(write, stderr=subprocess.DEVNULL)
        in_flight = Path("/sys/block", Path(device.device).name, "inflight")
        eventually(lambda: in_flight.read_text().split() != ["0", "0"], "it does not write")
        with pytest.raises(ConflictError):
            node.agent.detach(volume_name=volume)
        assert node.state(volume) == pb.DEVICE_STATE_SERVING
        assert node.agent.detach(volume_name=volume, force=True)
        eventually(lambda: writer.poll() is not None, "its I/O waits on")
        assert writer.returncode != 0
    finally:
        cluster.up()


def test_a_request_that_begins_during_a_detach_blocks_neither_it_nor_force(cluster, node, volume):
    device = node.agent.attach(volume_name=volume)
    marked_for_removal = Path("/sys/block", Path(device.device).name, "loop/autoclear")
    write = ["dd", f"of={device.device}", "bs=4k", "count=1", "oflag=direct", "status=none"]
    with open(device.device, "rb"), ThreadPoolExecutor(1) as pool:
        writer = subprocess.Popen(write, stdin=subprocess.PIPE)
        cluster.crash(*list(cluster.pids("chunkserver"))[:2])
        try:
            detach = pool.submit(node.agent.detach, volume_name=volume)
            eventually(
                lambda: marked_for_removal.read_text() == "1\n" or detach.done(), "no detach"
            )
            writer.stdin.write(bytes(4096))
            writer.stdin.close()
            assert isinstance(detach.exception(), ConflictError)
            with pytest.raises(ConflictError):
                node.agent.detach(volume_name=volume)
            assert node.state(volume) == pb.DEVICE_STATE_SERVING
            assert node.agent.detach(volume_name=volume, force=True)
            eventually(lambda: writer.poll() is not None, "its I/O waits on")
            assert writer.returncode != 0
        finally:
            cluster.up()
    eventually(lambda: not marked_for_removal.exists(), "the device stays")


def kill_with_holder(node: Node) -> None:
    worker = node.worker
    node.holder.kill()
    node.holder.wait()
    os.kill(worker, signal.SIGKILL)
    eventually(lambda: not Path(f"/proc/{worker}").exists(), "the worker does not end")


def test_an_agent_whose_holder_is_killed_too_finds_its_devices_lost(
    cluster: RunningCluster, volume: str
) -> None:
    node = Node(cluster.directory, "node-c")
    try:
        device = node.agent.attach(volume_name=volume)
        kill_with_holder(node)
        assert fails(f"dd if={device.device} of=/dev/null bs=4k count=1 iflag=direct")
        node.start()
        eventually(lambda: node.state(volume) == pb.DEVICE_STATE_LOST, "it is not lost")
        made = node.agent.attach(volume_name=volume)  # anew
        shell(f"dd if=/dev/urandom of={made.device} bs=1M count=1 oflag=direct status=none")
        kill_with_holder(node)
        node.start()
        eventually(lambda: node.state(volume) == pb.DEVICE_STATE_LOST, "it is not lost")
        assert node.agent.detach(volume_name=volume)
        assert not attachments(cluster, volume)
    finally:
        node.close()


@pytest.mark.parametrize("last", ["worker", "holder"])
def test_a_killed_agent_ends_although_its_exit_unmounts_its_own_volume(cluster, volume, last):
    """The agent is alone in a mount namespace, as the last process of a killed container is."""
    node = Node(cluster.directory, "node-alone")
    with contextlib.ExitStack() as undo:
        undo.callback(node.close)
        node.stop()
        node.start(prefix=["unshare", "--mount"])
        device = node.agent.attach(volume_name=volume).device
        undo.callback(node.start)  # to detach the lost device
        connection = shell(f"losetup -n -O BACK-MAJ:MIN {device}").partition(":")[2].strip()
        abort = f"mount -t fusectl none /mnt && echo 1 >/mnt/{connection}/abort"
        undo.callback(fails, f"unshare --mount sh -c '{abort}'")  # frees an agent that hangs
        write = f"mkfs.ext4 -q {device} && mount {device} /mnt && echo dirty >/mnt/file"
        shell(f"nsenter --target {node.holder.pid} --mount sh -c '{write}'")

        order = [node.holder.pid, node.worker]
        node.holder.send_signal(signal.SIGSTOP)  # or it would start another worker
        for pid in order if last == "worker" else reversed(order):
            with open(os.pidfd_open(pid)) as process:
                os.kill(pid, signal.SIGKILL)
                assert select.select([process], [], [], WAIT_SECONDS)[0], "it hangs in its exit"
        node.holder.wait()


def test_an_agent_that_is_to_end_waits_for_devices_that_are_open(
    cluster: RunningCluster, volume: str
) -> None:
    """What was written is there for the next one: unmounted meanwhile, or synced at the end."""
    node = Node(cluster.directory, "node-d")
    write = "dd if=/dev/urandom of={} bs=1M count=40 status=none; sha256sum <{}"
    try:
        device = node.agent.attach(volume_name=volume)
        shell(f"mkfs.ext4 -q {device.device}")
        point = node.mount(device.device)
        checksum = shell(write.format(point / "a", point / "a"))
        node.holder.terminate()
        eventually(lambda: not makes_devices(node, volume), "it goes on")
        assert node.state(volume) == pb.DEVICE_STATE_SERVING
        node.unmount(point)
        assert node.holder.wait(30) == 0
        assert not attachments(cluster, volume)

        with open(node.directory / "agent.toml", "a") as config:
            config.write("stop_seconds = 0\n")
        node.start()
        point = node.mount(node.agent.attach(volume_name=volume).device)
        assert shell(f"sha256sum <{point}/a") == checksum
        checksum = shell(write.format(point / "b", point / "b"))
        node.holder.terminate()
        assert node.holder.wait(30) == 0
        shell(f"umount {point}")  # of a device that is gone
        node.mounts.remove(point)
        point.rmdir()

        node.start()
        point = node.mount(node.agent.attach(volume_name=volume).device)
        assert shell(f"sha256sum <{point}/b") == checksum
        node.unmount(point)
    finally:
        node.close()


def makes_devices(node: Node, volume: str) -> bool:
    try:
        node.agent.attach(volume_name=volume)
    except UnavailableError:
        return False
    return True


def test_the_command_line_makes_devices(cluster: RunningCluster, volume: str) -> None:
    with ThreadPoolExecutor(4) as pool:  # there is no agent yet
        made = [pool.submit(cluster.curve, "volume", "attach", volume) for _ in range(4)]
        (device, *others) = [each.result()["device"] for each in made]
    try:
        assert others == [device] * 3
        assert device["state"] == "serving"
        listed = cluster.curve("volume", "attachments")
        assert device["device"] in [d["device"] for d in listed["devices"]]
        assert volume in [a["volume"] for a in listed["attachments"]]
        shell(f"dd if=/dev/urandom of={device['device']} bs=1M count=1 oflag=direct status=none")
        export = ("volume", "export", volume, "--nbd", "tcp:127.0.0.1:0")
        refused = cluster.run(*export)
        assert refused.returncode == 1
        assert "is attached exclusive by agent" in refused.stderr
        shell(f"dd if=/dev/urandom of={device['device']} bs=1M count=1 oflag=direct status=none")
        (fenced,) = cluster.curve(*export, "--steal")["fenced"]
        assert "agent" in fenced
        cluster.curve("volume", "unexport", volume)
    finally:
        assert cluster.curve("volume", "detach", volume) == {"detached": volume, "changed": True}
    assert cluster.run("volume", "detach", volume).returncode == 1
    assert cluster.curve("node", "doctor")["chosen"] == "fuse"


def test_a_device_is_found_after_the_list_of_metaservers_has_changed(
    cluster: RunningCluster, volume: str, tmp_path_factory, monkeypatch
) -> None:
    state = tmp_path_factory.mktemp("s")
    monkeypatch.setenv("XDG_STATE_HOME", str(state))
    address = ClusterDirectory(cluster.directory).load().metaservers[0].grpc_address
    secret = f"--secret={cluster.directory / 'secret'}"
    try:
        cluster.curve("volume", "attach", volume, secret, "--metaservers", address)
        renamed = address.replace("127.0.0.1", "localhost")
        cluster.curve("volume", "detach", volume, secret, "--metaservers", renamed)
        assert not attachments(cluster, volume)
    finally:
        for directory in state.glob("curve/elsewhere/*"):
            cluster.run("down", "--dir", str(directory))


def test_an_encrypted_volume_and_its_copies_attach_only_with_a_flag(cluster, tmp_path):
    cluster.curve("volume", "create", "luks", "1MiB", "--encrypted")
    cluster.curve("snapshot", "create", "luks@1")
    cluster.curve("volume", "clone", "luks@1", "luks-clone")
    cluster.curve("volume", "flatten", "luks-clone", "--wait")
    cluster.curve("backup", "create", "luks@1", "--to", str(tmp_path))
    cluster.curve("backup", "restore", "luks@1", "luks-restored", "--from", str(tmp_path), "--wait")
    cluster.curve("snapshot", "rollback", "luks@1")
    for name in ("luks", "luks@1", "luks-clone", "luks-restored"):
        for _ in ("without a device", "with one"):
            refused = cluster.run("volume", "attach", name)
            assert (refused.returncode, "--key-file" in refused.stderr) == (1, True)
            device = cluster.curve("volume", "attach", name, "--raw")["device"]
            assert Path(device["device"]).is_block_device()
        cluster.curve("volume", "detach", name)


def test_an_agent_without_its_holder_is_seen_and_used_and_replaced_when_it_has_no_device(
    cluster: RunningCluster, volume: str
) -> None:
    def agent() -> dict[str, object]:
        (found,) = (s for s in cluster.curve("status")["services"] if s["role"] == "agent")
        return found

    device = cluster.curve("volume", "attach", volume)["device"]
    assert agent()["state"] == "up"
    holder = cluster.pids()["agent"]
    os.kill(holder, signal.SIGKILL)
    eventually(lambda: agent()["state"] == "unattended", "it is not seen")
    worker = agent()["pid"]
    assert worker != holder
    shell(f"dd if=/dev/urandom of={device['device']} bs=1M count=1 oflag=direct status=none")
    with AgentClient(cluster.directory / "agent" / "agent.sock") as asked:
        eventually(lambda: not asked.doctor().replaceable, "the agent does not know")
    assert cluster.curve("volume", "attach", volume)["device"]["device"] == device["device"]
    cluster.curve("volume", "detach", volume)
    cluster.curve("volume", "attach", volume)
    assert agent()["state"] == "up"
    cluster.curve("volume", "detach", volume)
    assert has_ended(holder)
    assert has_ended(worker)


def test_a_command_that_only_looks_does_not_record_an_agent_that_another_one_starts(
    cluster, volume
):
    cluster.curve("volume", "attach", volume)
    record = cluster.directory / "run" / "agent.pid"
    of_the_holder = record.read_text()
    record.unlink()  # On a slow disk, the worker runs before its holder's record is written.
    try:
        assert cluster.curve("volume", "attachments")["devices"]
        assert not record.exists()
    finally:
        record.write_text(of_the_holder)
        cluster.curve("volume", "detach", volume)
