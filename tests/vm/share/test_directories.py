"""Claims that are directories of one share, with XFS project quotas."""

from __future__ import annotations

import errno
import os
import signal
from pathlib import Path

import grpc
import pytest
from vm.common.remote import eventually_in_guest
from vm.share import workloads
from vm.share.claims import MIB
from vm.share.workloads import DATA

from csi_driver.proto import csi_pb2 as csi

FULL = (errno.ENOSPC, errno.EDQUOT)


@pytest.fixture
def directory(bed, guest_servers, claim, request):
    """Creates claims in a share that has the test's name."""
    share = request.node.name.replace("_", "-")[:50].strip("-")

    def create(name, size_bytes, **parameters):
        return claim(name, size_bytes, share=share, shareSize="512MiB", **parameters)

    create.share = share
    yield create
    for each in claim.created:
        each.delete()
    bed.curve(f"share delete {share} --force")


def test_a_size_is_enforced_and_can_be_raised(nodes, directory):
    small = directory("small", 8 * MIB)
    pod, neighbour = small.start_pod(nodes[1]), directory("next", 16 * MIB).start_pod(nodes[1])
    pod.call(os.mkdir, DATA / "below")
    written, error = pod.call(workloads.fill, DATA / "below" / "file", 32 * MIB)
    assert error in FULL
    assert 6 * MIB <= written <= 8 * MIB
    assert neighbour.call(workloads.fill, DATA / "file", 12 * MIB) == (12 * MIB, 0)
    assert small.usage(pod)[csi.VolumeUsage.BYTES].total == 8 * MIB
    eventually_in_guest(
        lambda: small.usage(pod)[csi.VolumeUsage.BYTES].used >= written, "the usage"
    )

    small.expand(16 * MIB)
    assert pod.call(workloads.fill, DATA / "more", 6 * MIB) == (6 * MIB, 0)
    written, error = pod.call(workloads.fill, DATA / "more", 32 * MIB)
    assert error in FULL
    assert written <= 4 * MIB

    unlimited = directory("unlimited", MIB, enforceSize="false").start_pod(nodes[1])
    assert unlimited.call(workloads.fill, DATA / "file", 4 * MIB) == (4 * MIB, 0)


def test_a_pod_cannot_reach_its_neighbour(nodes, directory):
    other = directory("other", 8 * MIB)
    neighbour, pod = other.start_pod(nodes[1]), directory("own", 8 * MIB).start_pod(nodes[1])
    neighbour.call(Path.write_text, DATA / "secret", "content")
    assert pod.call(os.listdir, DATA / "..") == [DATA.name]
    paths = ("../other", "../../other", f"/{directory.share}/other", other.target(neighbour))
    for number, path in enumerate(paths):
        pod.call(os.symlink, path, DATA / f"link{number}")
        for way in (DATA / path, DATA / f"link{number}"):
            with pytest.raises(FileNotFoundError):
                pod.call(Path.read_text, way / "secret")

    for name in ("..", ".", "../other", "other/", "own/link0", "other/.", "other,ro", "other "):
        try:
            crafted = directory(name, 8 * MIB)
        except grpc.RpcError as error:
            assert error.code() is grpc.StatusCode.INVALID_ARGUMENT  # noqa: PT017
        else:
            assert crafted.start_pod(nodes[1]).call(os.listdir, DATA) == [], name
    assert neighbour.call(os.listdir, DATA) == ["secret"]


def test_a_directory_is_deleted_or_kept(bed, nodes, directory):
    claims = [directory("gone", 8 * MIB), directory("kept", 8 * MIB, onDelete="keep")]
    for each in claims:
        pod = each.start_pod(nodes[1])
        pod.call(os.mkdir, DATA / "below")
        pod.call(Path.write_text, DATA / "below" / "file", each.name)
        pod.call(os.symlink, "../kept", DATA / "link")
    for each in reversed(claims):
        each.delete()
    eventually_in_guest(lambda: not bed.share(directory.share).directories, "the removal")
    # An operator mounts the whole share.
    bed.curve(f"share update {directory.share} --allow {nodes[1].address}")
    nodes[1].mount(bed.share(directory.share))
    assert nodes[1].shell("ls -A /mnt; cat /mnt/kept/below/file; umount /mnt") == "kept\nkept"
    pod = directory("gone", 8 * MIB).start_pod(nodes[1])
    assert pod.call(os.listdir, DATA) == []
    assert pod.call(workloads.fill, DATA / "file", 4 * MIB) == (4 * MIB, 0)


def test_a_full_share_is_taken_over_and_emptied(bed, nodes, directory):
    greedy = directory("greedy", 8 * MIB, enforceSize="false")
    pod = greedy.start_pod(nodes[1])
    limited = directory("limited", 4 * MIB).start_pod(nodes[1])
    held = pod.call(workloads.lock, DATA / "locked")
    server, generation = bed.server_of(directory.share), bed.share(directory.share).generation
    # Sending all those bytes would take the guest too long.
    large = f"$(ls -d {server.directory}/server/shares/*/volume/export/greedy)/large"
    free_bytes = pod.call(os.statvfs, DATA).f_bavail * pod.call(os.statvfs, DATA).f_frsize
    server.shell(f"fallocate -l {free_bytes - 3 * MIB} {large}")
    for step_bytes in (MIB, 65536, 4096):
        assert pod.call(workloads.fill, DATA / "large", 64 * MIB, step_bytes)[1] == errno.ENOSPC
    assert pod.call(workloads.fill_inodes, DATA) == errno.ENOSPC
    server.end("share-server", signal.SIGKILL)
    assert bed.server_of(directory.share, generation) is not server
    late = greedy.start_pod(nodes[0])
    assert late.call(workloads.lock, DATA / "locked") is None
    assert pod.call(workloads.fill, DATA / "large", 64 * MIB)[1] == errno.ENOSPC
    pod.call(os.unlink, DATA / "large")
    eventually_in_guest(lambda: pod.call(os.statvfs, DATA).f_bavail > 0, "free space")
    pod.call(os.write, held, b"room again")
    pod.call(os.close, held)
    assert late.call(Path.read_text, DATA / "locked") == "room again"
    written, error = limited.call(workloads.fill, DATA / "file", 32 * MIB)
    assert error in FULL, "the new server does not enforce sizes"
    assert 2 * MIB <= written <= 4 * MIB


def test_a_stale_mount_is_abnormal_and_the_next_pod_gets_a_new_one(bed, nodes, directory):
    replaced = directory("replaced", 8 * MIB)
    old, other = replaced.start_pod(nodes[1]), directory("other", 8 * MIB).start_pod(nodes[0])
    other.node.mount(bed.share(directory.share))
    other.node.shell("rmdir /mnt/replaced && mkdir -m 1777 /mnt/replaced && umount /mnt")
    fields = {"volume_id": replaced.id, "volume_path": str(replaced.target(old))}

    def is_stale():
        answer = old.node.csi.call("NodeGetVolumeStats", **fields)
        return "stale" in answer.volume_condition.message

    eventually_in_guest(is_stale, "the condition", pause_seconds=5)
    new = replaced.start_pod(nodes[1])
    new.call(Path.write_text, DATA / "file", "content")
    assert replaced.usage(new)
    assert is_stale()
