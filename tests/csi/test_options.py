"""What users may write in a StorageClass, a claim or a Pod, through a real node."""

from __future__ import annotations

import subprocess

import grpc
import pytest
from harness.nodes.csi import MIB, block_capability, mount_capability

from csi_driver.proto import csi_pb2 as csi

BLOCK, EXT4, XFS = block_capability(), mount_capability("ext4"), mount_capability("xfs")


def refusal(status, call, *arguments, **named) -> str:
    with pytest.raises(grpc.RpcError) as refused:
        call(*arguments, **named)
    assert refused.value.code() is status, refused.value
    return refused.value.details()


def test_a_node_with_the_longest_name_formats_as_the_class_says(make_node):
    node = make_node(".".join(["n" * 63] * 4)[:253])
    node.start()
    assert node.call("NodeGetInfo", csi.NodeGetInfoRequest()).node_id == node.node_id
    unnamed = mount_capability("")
    volume = node.create("long", unnamed, fsType="XFS", mkfsOptions="-L '$(id) x' -isize=1024")
    (node.use(volume, unnamed) / "file").write_text("kept")
    status = node.call("ControllerGetVolume", csi.ControllerGetVolumeRequest(volume_id=volume))
    assert status.status.published_node_ids == [node.node_id]
    node.restart_agent()
    device = node.devices()[0].device
    label = subprocess.check_output(["blkid", "-p", "-s", "LABEL", "-o", "value", device])
    assert label == b"$(id) x\n"
    assert b"isize=1024" in subprocess.check_output(["xfs_info", str(node.target(volume))])
    node.end_use(volume)
    assert (node.use(volume, mount_capability("Xfs")) / "file").read_text() == "kept"
    node.end_use(volume)
    node.delete(volume)


def test_a_second_publish_that_differs_changes_nothing(node):
    exists = grpc.StatusCode.ALREADY_EXISTS
    for name, capability, others in (("fs", EXT4, (XFS, BLOCK)), ("raw", BLOCK, (EXT4,))):
        volume = node.create(f"twice-{name}", capability, 64 * MIB)
        writers = node.use(volume, capability)
        readers = node.mount(volume, capability, "reader", readonly=True)
        with open(writers if capability is BLOCK else writers / "file", "wb") as file:
            file.write(b"written")
        if capability is EXT4:  # the answers do not depend on what the process remembers
            node.kill_driver()
            node.start_driver()
        assert "for writing" in refusal(exists, node.mount, volume, capability, readonly=True)
        assert "read-only" in refusal(exists, node.mount, volume, capability, "reader")
        for other in others:
            refusal(exists, node.mount, volume, other)
        node.mount(volume, capability)
        node.mount(volume, capability, "reader", readonly=True)
        with open(readers if capability is BLOCK else readers / "file", "rb") as file:
            assert file.read(7) == b"written"
        if capability is EXT4:
            (writers / "file").write_text("still writable")
            refusal(grpc.StatusCode.FAILED_PRECONDITION, node.mount, volume, XFS, "third")
        node.unmount(volume, "reader")
        node.end_use(volume)
        node.delete(volume)


def test_a_refused_mount_option_is_named_without_its_value(node):
    failed = grpc.StatusCode.FAILED_PRECONDITION
    cases = {
        "xfs": [
            (("noatime", "nobarrier", "discard"), "'nobarrier'"),
            (("logbsize=64k,password=hush", "nodev"), "'password=...'"),
            (("discard", "logbufs=1", "inode64"), "'logbufs=...'"),  # parsed, but out of range
        ],
        "ext4": [(("commit=7", "data=hush"), "'data=...'"), (('key="hush,hush"',), "'key=...'")],
    }
    for kind, flawed in cases.items():
        plain = mount_capability(kind)
        volume = node.create(f"options-{kind}", plain, 64 * MIB)
        context = node.publish(volume, plain)
        for flags, name in flawed:
            capability = mount_capability(kind, mount_flags=flags)
            said = refusal(failed, node.stage, volume, capability, context)
            assert name in said
            assert not [word for word in ("hush", "superblock", "discard") if word in said]
            assert not node.mounts()
        node.use(volume, plain)
        node.end_use(volume)
        node.delete(volume)
    assert "hush" not in (node.directory / "csi.log").read_text()


def test_a_class_chooses_the_sector_size(node):
    invalid = grpc.StatusCode.INVALID_ARGUMENT
    assert "512 or 4096" in refusal(invalid, node.create, "odd-sectors", BLOCK, sectorSize="520")
    volume = node.create("small-sectors", XFS, sectorSize="512")
    target = node.use(volume, XFS)
    assert subprocess.check_output(["blockdev", "--getss", node.devices()[0].device]) == b"512\n"
    assert b"sectsz=4096" in subprocess.check_output(["xfs_info", str(target)])
    node.end_use(volume)
    node.delete(volume)
