"""The queue settings of the agent's loop devices, from the attach to the next user."""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
import signal
from pathlib import Path

import pytest
from harness.nodes.agent import shell
from harness.wait import eventually

from curve_py.client import AttachMode
from curve_py.errors import ConflictError, InvalidError
from curve_py.proto import agent_pb2 as pb

MIB = 1 << 20
LOOP_CTL_REMOVE = 0x4C81


def attach(node, volume, **options):
    return node.agent.attach(volume_name=volume, device_type=pb.DEVICE_TYPE_FUSE, **options).device


def entry(device):
    return Path("/sys/block", Path(device).name)


def settings(device):
    queue = entry(device) / "queue"
    return (queue / "write_cache").read_text().strip(), int((queue / "read_ahead_kb").read_text())


def is_throttled(device):
    return (entry(device) / "queue/wbt_lat_usec").read_text() != "100000\n"


def is_reset(device):
    if not is_throttled(device):
        return False
    limit = (entry(device) / "queue/max_sectors_kb").read_text()
    return settings(device)[0] == "write back" and settings(device)[1] != 32768 and limit != "512\n"


@contextlib.contextmanager
def next_user(device, directory):
    (directory / "file").write_bytes(bytes(MIB))
    eventually(lambda: not (entry(device) / "loop").exists(), "the device is not released")
    shell(f"losetup {device} {directory}/file")
    try:
        yield
    finally:
        shell(f"losetup -d {device}")
        with open("/dev/loop-control", "rb") as control, contextlib.suppress(OSError):
            fcntl.ioctl(control, LOOP_CTL_REMOVE, int(device.removeprefix("/dev/loop")))


def test_the_read_ahead_outlives_growth_a_worker_and_an_agent(cluster, node, volumes, volume):
    with pytest.raises(InvalidError, match="out of range"):
        attach(node, volume, read_ahead_bytes=65 * MIB)
    assert not node.agent.list().devices
    device = attach(node, volume, persist=True)
    assert settings(device) == ("write through", 128)
    done = node.curve(cluster, "volume", "attach", volume, "--read-ahead", "2M")
    assert json.loads(done.stdout)["device"]["read_ahead_bytes"] == 2 * MIB
    volumes.resize(volume, 32 * MIB)
    assert node.agent.refresh(volume_name=volume).size_bytes == 32 * MIB
    node.kill_worker()
    assert settings(device) == ("write through", 2048)
    assert not is_throttled(device)

    attach(node, volume, read_ahead_bytes=0)
    attach(node, volume)
    for path in node.directory.glob("*/*.json"):  # an older agent refuses unknown fields
        assert "read_ahead" not in path.read_text()
    node.stop()
    node.start(["env", "CURVE_READ_AHEAD_BYTES=1MiB"])
    eventually(lambda: node.agent.list().devices, "the volume is not attached again")
    assert settings(node.agent.list().devices[0].device) == ("write through", 0)
    node.agent.detach(volume_name=volume)
    assert not os.listdir(node.directory / "persistent")
    assert settings(attach(node, volume)) == ("write through", 1024)


@pytest.mark.parametrize("direct_io", ["on", "off"])
def test_a_completed_write_is_in_the_cluster_without_a_flush(node, volumes, volume, direct_io):
    device = attach(node, volume, shared=True)
    shell(f"losetup --direct-io={direct_io} {device}")
    with open(device, "rb"), volumes.open(volume, mode=AttachMode.READ_ONLY) as reader:
        shell(f"dd if=/bin/sh of={device} bs=4k count=1 oflag=direct")
        assert reader.read(0, 4096) == Path("/bin/sh").read_bytes()[:4096]
    shell(f"sync {device}")
    assert (entry(device) / "stat").read_text().split()[15] == "0"  # flushes


def test_a_device_that_goes_with_its_last_user_keeps_nothing(node, volume, tmp_path):
    device = attach(node, volume, read_ahead_bytes=32 * MIB)
    with open(device, "rb"):
        with pytest.raises(ConflictError):
            node.agent.detach(volume_name=volume)
        assert settings(device) == ("write through", 32768)
        assert not is_throttled(device)
        node.agent.detach(volume_name=volume, force=True)
    with next_user(device, tmp_path):
        assert is_reset(device)


def test_a_device_that_was_detached_by_hand_is_reset_once(node, volume, tmp_path):
    device = attach(node, volume, read_ahead_bytes=32 * MIB)
    shell(f"losetup -d {device}")
    with next_user(device, tmp_path):
        eventually(lambda: is_reset(device), "the next user has our settings")
        shell(f"blockdev --setra 512 {device}; echo 100000 >{entry(device)}/queue/wbt_lat_usec")
        node.agent.detach(volume_name=volume, force=True)
        assert settings(device) == ("write back", 256)
        assert not is_throttled(device)
        shell(f"echo -1 >{entry(device)}/queue/wbt_lat_usec")


def test_the_next_agent_resets_what_a_crash_has_left(node, volume, tmp_path):
    device, worker = attach(node, volume, read_ahead_bytes=32 * MIB), node.worker
    node.holder.kill()
    os.kill(worker, signal.SIGKILL)
    node.stop()
    shell(f"losetup -d {device}")
    eventually(lambda: not (entry(device) / "loop").exists(), "the device is not released")
    node.start()
    eventually(lambda: not node.agent.list().devices, "the agent still lists the device")
    with next_user(device, tmp_path):
        assert is_reset(device)


def test_a_read_only_sysfs_is_reported_and_the_device_works(cluster, node, volume):
    node.stop()
    node.start(["unshare", "-m", "sh", "-ec", 'mount -o remount,bind,ro /sys; exec "$@"', "sh"])
    done = node.curve(cluster, "volume", "attach", volume, "--device-type=fuse", "--read-ahead=1M")
    fields = json.loads(done.stdout)["device"]
    device = fields["device"]
    assert fields["read_ahead_bytes"] == 128 << 10
    assert settings(device) == ("write back", 128)
    shell(f"dd if=/bin/sh of={device} bs=4k count=1 oflag=direct; cmp -n 4096 /bin/sh {device}")
    assert "still announces a write cache" in (node.directory / "log").read_text()
    assert [each.ok for each in node.agent.doctor().findings if each.name == "sysfs"] == [False]
    assert node.agent.detach(volume_name=volume)
