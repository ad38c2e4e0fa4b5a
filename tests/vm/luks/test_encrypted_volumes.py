"""Encrypted volumes through the CSI driver and through `curve volume attach`."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path

import grpc
import pytest
from vm.common import programs
from vm.common.guest_bed import PROGRAMS
from vm.common.remote import eventually_in_guest
from vm.nvme.nvme_claim import Claim

from curve_py.errors import ConflictError

# A signal, unlike the default method, lets the fixtures keep the logs.
pytestmark = pytest.mark.timeout(1200, method="signal")

MIB = 1 << 20
PATTERN = b"plain text that must stay here\r\n"
PASSPHRASE = "corrèct horse battery staple"
DATA, KEY = "/var/tmp/pattern", "/var/tmp/key"


@pytest.fixture(scope="module", autouse=True)
def _files(bed):
    remote = bed.nodes["guest1"].remote
    remote.call(Path.write_bytes, Path(DATA), PATTERN * (MIB // len(PATTERN)))
    remote.call(Path.write_bytes, Path(KEY), f"{PASSPHRASE}\n".encode())
    yield
    logs = f"{bed.logs} {bed.directory}/cluster/log {bed.directory}/cluster/data/meta*"
    programs.shell(f"grep -rlF 'horse battery' {logs} && exit 1; test $? = 1")


def claim(bed, name, kind, size_mib=32, transport="agent", **more):
    node, more = bed.nodes["guest1"], {"encrypted": "true", "transport": transport} | more
    created = Claim(bed, node, name, kind, size_mib * MIB, **more)
    created.secrets = {"encryptionPassphrase": PASSPHRASE}
    created.publish()
    return created


def write(node, path):
    node.shell(f"dd if={DATA} of={path} bs=1M oflag=direct conv=fsync")


def verify(node, path):
    node.shell(f"dd if={path} bs=1M count=1 iflag=direct | cmp - {DATA}")


def size_of(node, path):
    return int(node.shell(f"blockdev --getsize64 {path}"))


def stored(bed, name):
    """All bytes of the volume, as the chunkservers have them."""
    snapshot = f"{name}@{os.urandom(4).hex()}"
    bed.cluster.snapshots().create(snapshot)
    with bed.cluster.volumes().open(snapshot, raw=True) as volume:
        content = b"".join(volume.read(at, MIB) for at in range(0, volume.size, MIB))
    bed.cluster.snapshots().delete(snapshot)
    return content


def assert_encrypted(bed, name):
    content = stored(bed, name)
    found = content[:8], content.count(PATTERN), content.count(PASSPHRASE.encode())
    assert found == (b"LUKS\xba\xbe\0\2", 0, 0)
    assert len(content) - 16 * MIB - content.count(0, 16 * MIB) > 0.99 * MIB


def curve(bed, node, words):
    return node.shell(
        f"CURVE_AGENT={node.directory}/agent/agent.sock {PROGRAMS}/curve volume {words} "
        f"--metaservers {bed.access['metaservers'][0]} --secret {bed.access['secret_file']}"
    )


def test_a_file_system_from_an_interrupted_first_use_to_its_copies(bed, node):
    volume = claim(bed, "files", "ext4")
    busybox = Path(os.environ["CURVE_VM"], "busybox")
    node.shell(f"{busybox} rmmod dm_crypt")  # staging now ends between luksFormat and mkfs
    try:
        with pytest.raises(grpc.RpcError, match="modprobe dm-crypt"):
            volume.mount()
    finally:
        node.shell(f"{busybox} insmod /run/modules/*-dm_crypt.ko")
    header = stored(bed, "files")[:4096]
    assert header.startswith(b"LUKS")
    right, volume.secrets = volume.secrets, {"encryptionPassphrase": "another"}
    with pytest.raises(grpc.RpcError, match="does not open the volume"):
        volume.mount()
    volume.secrets = right
    for _ in range(2):
        volume.mount()
    assert stored(bed, "files")[:4096] == header
    write(node, f"{volume.path}/file")
    assert_encrypted(bed, "files")

    def take():
        return bed.controller.call(
            "CreateSnapshot",
            name="monday",
            source_volume_id=volume.id,
            parameters={"backupTo": f"file://{bed.directory}/backups"},
        ).snapshot

    (bed.directory / "backups").mkdir()
    eventually_in_guest(lambda: take().ready_to_use, "the backup")
    source = {"snapshot": {"snapshot_id": take().snapshot_id}}
    volume.secrets = {}
    volume.expand(160 * MIB)
    assert volume.total_bytes() > 130 * MIB

    reader = claim(bed, "reader", "ext4", 64, source=source, mode="MULTI_NODE_READER_ONLY")
    reader.mount()
    verify(node, f"{reader.path}/file")
    assert reader.total_bytes() > 40 * MIB
    with pytest.raises(programs.FailedError, match="Read-only"):
        write(node, f"{reader.path}/file")
    reader.delete()
    volume.delete()

    bed.cluster.snapshots().delete("files@monday")
    restored = claim(bed, "restored", "ext4", source=source)
    restored.mount()
    verify(node, f"{restored.path}/file")
    restored.delete()


@pytest.mark.parametrize("transport", ["agent", "nvme-tcp"])
def test_a_raw_device_grows_discards_and_can_be_read_only(bed, node, transport):
    more = {"mode": "MULTI_NODE_MULTI_WRITER", "readAhead": "2Mi"}
    volume = claim(bed, f"raw-{transport}", "block", 4, transport, **more)
    volume.mount()
    assert size_of(node, volume.path) == volume.total_bytes() == 4 * MIB
    volume.expand(8 * MIB)
    assert size_of(node, volume.path) == 8 * MIB
    assert int(node.shell(f"blockdev --getra {volume.path}")) * 512 == 2 * MIB
    node.shell(f"blkdiscard {volume.path}")
    assert stored(bed, volume.name).count(0, 16 * MIB) == 8 * MIB
    write(node, volume.path)
    assert_encrypted(bed, volume.name)
    volume.unpublish()
    volume.wait_for_condition("taken away")
    volume.unmount()

    volume.publish(read_only=True)
    volume.mount()
    verify(node, volume.path)
    with pytest.raises(programs.FailedError, match=r"not permitted|Read-only"):
        write(node, volume.path)
    volume.delete()


def test_a_key_file_opens_grows_and_closes_a_volume(bed, node):
    bed.curve("volume create manual 16MiB --encrypted")
    attach = f"attach manual --key-file {KEY} --read-ahead 2MiB --json"
    device = json.loads(curve(bed, node, attach))["device"]
    path = device["device"]
    assert size_of(node, path) == device["size_bytes"] == 16 * MIB
    node.shell(f"mkfs.ext4 -q {path}; mount {path} /var/tmp/mnt")
    write(node, "/var/tmp/mnt/file")
    queue = "/sys/dev/block/$(mountpoint -d /var/tmp/mnt)/queue"
    assert node.shell(f"cat {queue}/write_cache") == "write through\n"
    curve(bed, node, "resize manual 32MiB")
    assert size_of(node, path) == 32 * MIB
    assert node.shell(f"cd {queue}; cat read_ahead_kb write_cache") == "2048\nwrite through\n"
    with pytest.raises(programs.FailedError, match="Unmount it"):
        curve(bed, node, "detach manual")
    node.shell("umount /var/tmp/mnt")
    curve(bed, node, "detach manual")
    assert_encrypted(bed, "manual")
    with pytest.raises(programs.FailedError, match="does not open the volume"):
        curve(bed, node, "attach manual --key-file /etc/os-release")
    record = bed.cluster.volumes().get("manual")
    assert not record.attachments

    source = {"volume": {"volume_id": f"curve-luks-{record.volume_id}-{record.uuid}"}}
    clone = claim(bed, "adopted", "ext4", source=source)
    clone.mount()  # its Secret lacks the line end of the file
    verify(node, f"{clone.path}/file")
    clone.delete()


def test_volumes_outlive_the_driver_the_agent_and_a_fence(bed, node):
    growing = claim(bed, "xfs", "xfs", 320, "nvme-tcp", autoGrowLimit="640MiB", autoGrowStep="100%")
    volumes = [claim(bed, "ext4", "ext4"), growing]
    for volume in volumes:
        volume.mount()
        write(node, f"{volume.path}/file")
    node.end("csi", signal.SIGKILL)
    node.shell(f"kill -KILL $(cat {node.directory}/agent/lock)")  # the agent's worker
    node.shell(f"fallocate --length 200M {growing.path}/large")
    command = [str(PROGRAMS / "curve-csi"), "--config", f"{node.directory}/csi.toml"]
    node.remote.call(programs.start, "csi", command, str(node.log("csi")))
    eventually_in_guest(
        lambda: growing.total_bytes() > 500 * MIB, "automatic growth", pause_seconds=2
    )
    assert bed.cluster.volumes().get("xfs").size_bytes == (640 + 16) * MIB
    for volume in volumes:
        verify(node, f"{volume.path}/file")
        volume.unpublish()
        volume.wait_for_condition("taken away")
        volume.publish()
        volume.mount()  # the Pod's dead mount still holds the old mapping
        verify(node, f"{volume.path}/file")
        volume.delete()


@pytest.mark.parametrize("transport", ["agent", "nvme-tcp"])
def test_a_new_pod_can_write_while_an_old_one_keeps_a_stopped_file_system(bed, node, transport):
    """Before Linux 6.15, the mount table does not show that an ext4 has stopped."""
    volume = claim(bed, f"stopped-{transport}", "ext4", transport=transport)
    volume.mount()
    old, new = volume.path, f"{volume.path}-next"
    write(node, f"{old}/file")
    node.shell(f"sync -f {old}; xfs_io -x -c shutdown {old}")
    volume.wait_for_condition("has shut down")
    volume.path = new
    volume.mount()
    verify(node, f"{new}/file")
    write(node, f"{new}/next")
    volume.wait_for_condition("in order")
    volume.path = old
    assert volume.stats().volume_condition.abnormal
    node.csi.call("NodeUnpublishVolume", volume_id=volume.id, target_path=old)
    volume.path = new
    volume.delete()


def test_the_decrypted_device_has_the_sectors_of_its_volume(bed, node):
    curve(bed, node, "create small-sectors 32MiB --encrypted --sector-size 512")
    path = curve(bed, node, f"attach small-sectors --key-file {KEY}").strip()
    assert node.shell(f"blockdev --getss {path}").strip() == "512"
    curve(bed, node, "detach small-sectors")
    with pytest.raises(ConflictError, match="encrypted"):
        bed.cluster.volumes().set_sector_size("small-sectors", 4096)
