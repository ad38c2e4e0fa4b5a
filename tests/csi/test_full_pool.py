"""A pool without space left: overwrites go on, and file systems can be mounted and emptied."""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import grpc
import pytest
from harness.cluster import RunningCluster
from harness.nodes.csi import GIB, MIB, CsiNode, mount_capability, refusal, small_cluster
from harness.nodes.csi_volumes import expand_here, file_system_bytes
from harness.nodes.damage import request_repair
from harness.wait import eventually

from csi_driver.proto import csi_pb2 as csi
from curve_py.client import Volume
from curve_py.errors import NoSpaceError

FILE_BYTES = 16 * MIB
OVERWRITING_SECONDS = 10.0


@pytest.fixture
def small() -> Iterator[RunningCluster]:
    with small_cluster("full") as running:
        yield running


def has_room(volume: Volume, offset: int, size: int) -> bool:
    try:
        volume.write(offset, b"f" * size)
    except NoSpaceError:
        return False
    return True


def fill(cluster: RunningCluster) -> None:
    with cluster.connect() as connection:
        connection.volumes().create("filler", GIB)
        with connection.volumes().open("filler") as volume:
            offset = 0
            for size in (4 * MIB, 65536):
                while has_room(volume, offset, size):
                    offset += size


def test_file_systems_go_on_when_others_fill_the_pool(
    small: RunningCluster, make_node: Callable[..., CsiNode]
) -> None:
    node = make_node("node-1", cluster=small.directory)
    node.start()
    volumes, files = [], []
    for kind in ("ext4", "xfs"):
        capability = mount_capability(kind)
        volumes.append(node.create(f"overwritten-{kind}", capability))
        path = node.use(volumes[-1], capability) / "file"
        path.write_bytes(b"a" * FILE_BYTES)
        files.append(os.open(path, os.O_WRONLY))
        os.fsync(files[-1])
    fill(small)
    end, number = time.monotonic() + OVERWRITING_SECONDS, 0
    while time.monotonic() < end:
        for file in files:
            os.pwrite(file, b"b" * 4096, number * 7 * 4096 % FILE_BYTES)
            os.fsync(file)
        number += 1
    for file in files:
        os.close(file)

    # A checker could run out of space half-way, so none starts.
    eventually(lambda: "pool_full" in health_codes(small), "the pool is reported full")
    node.end_use(volumes[0])
    request_repair(small, "overwritten-ext4")
    node.use(volumes[0], mount_capability())
    shown = small.run("volume", "repair", "overwritten-ext4", "--last", json=False)
    assert "Pool 'default' is full" in shown.stderr
    assert not small.curve("snapshot", "list")["snapshots"]
    for volume in volumes:
        node.end_use(volume)
        node.delete(volume)


def write_until_refused(path: Path) -> None:
    file = os.open(path, os.O_WRONLY | os.O_CREAT)
    try:
        for size in (4 * MIB, 65536):
            with contextlib.suppress(OSError):
                while True:
                    os.write(file, b"f" * size)
                    os.fsync(file)
    finally:
        os.close(file)


def delete_and_wait(path: Path) -> None:
    """XFS frees the blocks of a deleted file in the background, and discards only free ones."""
    wanted = shutil.disk_usage(path.parent).free + path.stat().st_blocks * 512 * 9 // 10
    path.unlink()
    eventually(lambda: shutil.disk_usage(path.parent).free >= wanted, "the file's blocks are free")


def health_codes(cluster: RunningCluster) -> set[str]:
    with cluster.connect() as connection:
        return {finding.code for finding in connection.health().findings}


def test_an_xfs_that_filled_the_pool_can_be_mounted_and_emptied(
    small: RunningCluster, make_node: Callable[..., CsiNode]
) -> None:
    node = make_node("node-1", cluster=small.directory)
    node.start()
    xfs = mount_capability("xfs")
    volume = node.create("greedy", xfs, 4 * GIB)
    target = node.use(volume, xfs)
    write_until_refused(target / "first")
    eventually(lambda: "pool_full" in health_codes(small), "the pool is reported full")

    late = node.create("late", xfs)
    with pytest.raises(grpc.RpcError) as refused:
        node.use(late, xfs)
    assert refused.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    assert "Pool 'default' is full" in refused.value.details()
    node.end_use(late)

    # The Pod restarts, and goes on writing until the automatic half of the headroom is gone.
    node.end_use(volume)
    write_until_refused(node.use(volume, xfs) / "second")
    node.end_use(volume)

    assert small.curve("volume", "headroom", "greedy")["usable_bytes"] > 0
    target = node.use(volume, xfs)
    delete_and_wait(target / "first")
    node.shell(f"sync -f {target}")
    eventually(lambda: "pool_full" not in health_codes(small), "the pool has space again")
    with (target / "third").open("wb") as file:
        file.write(b"t" * 64 * MIB)
        file.flush()
        os.fsync(file.fileno())
    node.end_use(volume)


def test_structures_that_the_pool_cannot_bear_wait_for_space(
    small: RunningCluster, make_node: Callable[..., CsiNode]
) -> None:
    node = make_node("node-1", cluster=small.directory)
    node.start()
    xfs = mount_capability("xfs")
    huge = node.create("huge", xfs, 1 << 50)
    assert "not formatted" in refusal(grpc.StatusCode.RESOURCE_EXHAUSTED, node.use, huge, xfs)
    volume = node.create("grown", xfs)
    target = node.use(volume, xfs)
    (target / "file").write_text("kept")
    fill(small)
    small.curve("volume", "resize", "grown", "100GiB")

    def condition() -> csi.VolumeCondition:
        request = csi.NodeGetVolumeStatsRequest(volume_id=volume, volume_path=str(target))
        return node.call("NodeGetVolumeStats", request).volume_condition

    eventually(lambda: "pool_full" in small.run("health", "--json").stdout)
    said = refusal(grpc.StatusCode.FAILED_PRECONDITION, expand_here, node, volume, target)
    assert "until the pool has space" in said
    node.end_use(volume)
    target = node.use(volume, xfs)
    assert (target / "file").read_text() == "kept"
    assert file_system_bytes(target) < GIB
    node.kill_driver()
    node.start_driver()
    assert "Pool 'default' needs" in eventually(condition, holds=lambda c: c.abnormal).message
    small.curve("volume", "delete", "filler", "--yes")
    eventually(lambda: file_system_bytes(target) > 99 * GIB)
    assert not condition().abnormal
