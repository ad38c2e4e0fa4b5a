"""What Pods on several nodes see of one ReadWriteMany claim, and who may mount it."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import grpc
import pytest
from vm.common import programs
from vm.common.remote import eventually_in_guest
from vm.share import workloads
from vm.share.claims import MIB
from vm.share.workloads import DATA

from csi_driver.proto import csi_pb2 as csi

BYTES, INODES = csi.VolumeUsage.BYTES, csi.VolumeUsage.INODES
pytestmark = pytest.mark.usefixtures("host_servers")


def test_two_nodes_share_files(nodes, claim):
    shared = claim("files", 512 * MIB)
    one, two = (shared.start_pod(node) for node in nodes)
    assert one.call(os.listdir, DATA) == []
    # Close-to-open: the reader has the previous content, of the same size, in its cache.
    for number in range(10):
        writer, reader = (one, two) if number % 2 else (two, one)
        writer.call(Path.write_text, DATA / "file", str(number) * 5000)
        assert reader.call(Path.read_text, DATA / "file") == str(number) * 5000

    one.call(Path.write_text, DATA / "next", "renamed")
    one.call(os.rename, DATA / "next", DATA / "file")
    assert two.call(Path.read_text, DATA / "file") == "renamed"
    assert two.call(os.listdir, DATA) == ["file"]

    one.call(workloads.move_and_list, DATA / "moved")

    held = one.call(workloads.lock, DATA / "file", 0)
    assert two.call(workloads.lock, DATA / "file", 0) is None
    assert two.call(workloads.lock, DATA / "file", 1) is not None
    one.call(os.close, held)
    assert two.call(workloads.lock, DATA / "file", 0) is not None

    # The figures come from the server's heartbeats, and lag a little.
    space, inodes = (shared.usage(two)[unit] for unit in (BYTES, INODES))
    assert 400 * MIB < space.total <= 512 * MIB
    assert one.call(workloads.fill, DATA / "large", 16 * MIB) == (16 * MIB, 0)
    eventually_in_guest(
        lambda: shared.usage(two)[BYTES].used >= space.used + 15 * MIB, "the used bytes"
    )
    assert 0 < inodes.used < inodes.total


def test_read_only_pods_and_nodes_cannot_write(nodes, claim):
    shared = claim("readonly", 512 * MIB)
    writer = shared.start_pod(nodes[0])
    writer.call(Path.write_text, DATA / "file", "content")
    staged = shared.stage(nodes[1], shared.publish(nodes[1], read_only=True))
    for node in nodes:
        reader = shared.start_pod(node, read_only=True)
        assert reader.call(Path.read_text, DATA / "file") == "content"
        assert reader.call(workloads.fill, DATA / "file", MIB) == (0, errno.EROFS)
    writer.call(Path.write_text, DATA / "file", "still writable")
    # The server refuses a read-only node, whatever the flags of its mount are.
    nodes[1].shell(f"mount -i -o remount,rw {staged}")
    assert nodes[1].remote.call(workloads.fill, staged / "file", MIB) == (0, errno.EROFS)


def test_a_pod_of_another_user_can_write(nodes, claim):
    pod = claim("users", 512 * MIB).start_pod(nodes[1])
    # For fsGroup, the kubelet gives the volume to the group as root.
    pod.call(os.chown, DATA, -1, 2000)
    pod.call(os.chmod, DATA, 0o2770)
    pod.call(os.setgroups, [2000])
    pod.call(os.setgid, 3000)
    pod.call(os.setuid, 1000)
    pod.call(Path.write_text, DATA / "file", "content")
    status = pod.call(os.stat, DATA / "file")
    assert (status.st_uid, status.st_gid) == (1000, 2000)


def test_only_a_node_with_a_publication_can_mount(bed, nodes, outsider, claim):
    shared = claim("private", 512 * MIB)
    shared.start_pod(nodes[1]).call(Path.write_text, DATA / "file", "content")
    share = bed.share("private")
    nodes[1].mount(share)
    assert nodes[1].shell("cat /mnt/file; umount /mnt") == "content"
    context = shared.publish(nodes[1])
    shared.leave(nodes[1])
    for node in (outsider, nodes[1]):
        with pytest.raises(programs.FailedError, match="does not exist"):
            node.mount(share)
    with pytest.raises(grpc.RpcError, match="not published"):
        shared.stage(nodes[1], context)


def test_a_client_that_names_no_version_reads_its_data(bed, outsider):
    """With NFS 4.2, which the mount helper tries first, it would read zeros."""
    bed.curve(f"share create plain 512MiB --allow {outsider.address}")
    share = bed.share("plain")
    found = outsider.shell(
        f"mount.nfs {share.server_address}:/plain /mnt -o port={share.port}\n"
        "echo content >/mnt/file; dd if=/mnt/file iflag=direct status=none; umount /mnt"
    )
    bed.curve("share delete plain")
    assert found == "content\n"


def test_a_share_grows_by_itself(nodes, claim):
    growth = {"autoGrowLimit": "1GiB", "autoGrowThreshold": "20", "autoGrowStep": "512MiB"}
    pod = claim("growing", 512 * MIB, **growth).start_pod(nodes[1])
    assert pod.size_bytes() <= 512 * MIB
    assert pod.call(workloads.fill, DATA / "large", 80 * MIB) == (80 * MIB, 0)
    eventually_in_guest(lambda: pod.size_bytes() > 900 * MIB, "growth")
