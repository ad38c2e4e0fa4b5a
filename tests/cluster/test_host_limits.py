"""Hosts that really run out of something, or refuse: the error names it, and nothing is left."""

from __future__ import annotations

import contextlib
import json
import os
import resource
import shutil
import subprocess
import sys
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import grpc
import pytest
from harness.nodes.agent import Node, fails, shell
from harness.wait import eventually

from csi_driver.failures import of_curve_error
from csi_driver.mounter.client import Mounter, MountError
from curve_py.base.types import volume_uuid
from curve_py.client import Cluster
from curve_py.errors import CurveError, HostDeniedError, HostExhaustedError, NoSpaceError

HOST = f"Host {os.uname().nodename} "
EXHAUSTED, REFUSED = grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.FAILED_PRECONDITION


@contextlib.contextmanager
def small_disk(point: Path) -> Iterator[Path]:
    point.mkdir(exist_ok=True)
    shell(f"mount -t tmpfs -o size=256k,nr_inodes=32 none {point}")
    try:
        yield point
    finally:
        shell(f"umount --lazy {point}")


@contextlib.contextmanager
def without_space(disk: Path) -> Iterator[None]:
    assert fails(f"dd if=/dev/zero of={disk}/junk bs=4k")
    yield
    (disk / "junk").unlink()


@contextlib.contextmanager
def without_inodes(disk: Path) -> Iterator[None]:
    assert fails(f"touch {disk}/junk{{1..40}}")
    yield
    shell(f"rm {disk}/junk*")


@contextlib.contextmanager
def read_only(disk: Path) -> Iterator[None]:
    shell(f"mount -o remount,ro {disk}")
    yield
    shell(f"mount -o remount,rw {disk}")


@contextlib.contextmanager
def descriptors_left(pid: int, count: int) -> Iterator[None]:
    used = {int(name) for name in os.listdir(f"/proc/{pid}/fd")}
    limit = [number for number in range(max(used) + count + 2) if number not in used][count]
    before = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (limit, before[1]))
    try:
        yield
    finally:
        resource.prlimit(pid, resource.RLIMIT_NOFILE, before)


CAUSES = [
    pytest.param(without_space, HostExhaustedError, "out of disk space", EXHAUSTED, id="space"),
    pytest.param(without_inodes, HostExhaustedError, "out of inodes", EXHAUSTED, id="inodes"),
    pytest.param(read_only, HostDeniedError, "read-only file system", REFUSED, id="read-only"),
]


@pytest.fixture(scope="module")
def node(cluster):
    made = Node(cluster.directory, "node-limits")
    yield made
    made.close()


@pytest.fixture(scope="module")
def connection(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture
def volume(connection, node):
    made = connection.volumes().create(f"limits-{uuid.uuid4().hex[:8]}", "64MiB")
    node.uuids.append(volume_uuid(node.cluster_id, made.volume_id))
    yield made.name
    node.clean()
    connection.volumes().delete(made.name, force=True)


def assert_nothing_is_left(connection, node, volume):
    eventually(lambda: not node.loops(), "a loop device is left")
    assert not connection.volumes().get(volume).attachments
    assert not node.agent.list().devices


@pytest.mark.parametrize(("cause", "kind", "words", "status"), CAUSES)
def test_attach_on_a_disk_that_takes_no_record(
    connection, node, volume, cause, kind, words, status
):
    with small_disk(node.directory / "records") as disk:
        with cause(disk), pytest.raises(kind, match=words) as refused:
            node.agent.attach(volume_name=volume)
        error = refused.value
        assert error.message.startswith(HOST)
        assert f"{disk}/" in error.message
        assert f"file system at {disk}" in error.remedy
        assert not isinstance(error, NoSpaceError)
        assert of_curve_error(error).status is status
        assert_nothing_is_left(connection, node, volume)
        assert os.listdir(disk) == os.listdir(node.directory / "devices") == []

        device = node.agent.attach(volume_name=volume)
        shell(f"dd if=/dev/urandom of={device.device} bs=4k count=1 oflag=direct")
        with cause(disk):
            assert node.agent.detach(volume_name=volume)
        assert_nothing_is_left(connection, node, volume)


def test_attach_without_descriptors(connection, node, volume):
    """Each further descriptor lets the attach get one step further."""
    node.agent.attach(volume_name=volume)  # so that the agent has its connections
    node.agent.detach(volume_name=volume)
    for count in range(20):
        try:
            with descriptors_left(node.worker, count):
                node.agent.attach(volume_name=volume)
            break
        except CurveError as error:
            refusal = error
        assert isinstance(refusal, HostExhaustedError), refusal
        assert "out of file descriptors" in refusal.message
        assert "ulimit -n" in refusal.remedy
        assert_nothing_is_left(connection, node, volume)
    assert count > 0
    assert len(node.loops()) == 1


def test_leaked_clients_do_not_stop_the_leading_metaserver(cluster, connection, tmp_path):
    """With TLS, the clients of one process share no connection."""
    connection.keys().create("leaky", "viewer", tmp_path / "key")
    connect = partial(Cluster.connect, cluster.directory, secret=tmp_path / "key")

    def crowded():
        with cluster.connect() as other:
            return [f.message for f in other.health().findings if f.code == "metaserver_crowded"]

    assert not crowded()
    with descriptors_left(cluster.pid(cluster.metaserver_leader()), 300):
        with contextlib.ExitStack() as stack:
            leaked = [stack.enter_context(connect()) for _ in range(130)]
            for each in [*leaked, leaked[0]]:
                each.chunkservers()
            [message] = crowded()
            assert "come from 127.0.0.1" in message
        eventually(lambda: not crowded(), "the finding stays")
    connection.keys().revoke("leaky", forget=True)


def test_a_device_outlasts_a_host_that_cannot_start_a_worker(node, volume):
    device = node.agent.attach(volume_name=volume)
    with small_disk(node.directory / "records") as disk:
        (disk / f"{device.volume_uuid}.json").write_text(
            shell(f"unshare -m sh -c 'umount {disk} && cat {disk}/*.json'")
        )
        with without_space(disk):
            with descriptors_left(node.holder.pid, 0):
                os.kill(node.worker, 9)
                eventually(
                    lambda: "a worker cannot be started" in node._said(), "the holder is silent"
                )
            eventually(lambda: "out of disk space" in node._said(), "the worker is silent")
            node.kill_worker()  # its record names an older attachment
            shell(f"dd if=/dev/urandom of={device.device} bs=4k count=1 oflag=direct")
        assert node.agent.detach(volume_name=volume)


@pytest.mark.parametrize(("cause", "kind", "words", "status"), CAUSES[1:])
async def test_a_mount_point_that_cannot_be_made(tmp_path, cause, kind, words, status):
    mounter = await Mounter.start()
    try:
        with small_disk(tmp_path / "kubelet") as disk:
            with cause(disk), pytest.raises(MountError, match=words) as refused:
                await mounter.make_directory(f"{disk}/target")
            assert (refused.value.kind, refused.value.status) == (kind.kind, status)
            await mounter.make_directory(f"{disk}/target")
    finally:
        await mounter.close()


def test_an_export_that_cannot_be_recorded(cluster, connection, volume, tmp_path):
    export = ("volume", "export", volume, "--nbd", f"unix:{tmp_path}/nbd")
    with small_disk(cluster.directory / "run" / "exports") as disk:
        with without_space(disk):
            error = json.loads(cluster.run(*export).stdout)["error"]
        assert error["kind"] == "host_exhausted"
        assert f"file system at {disk}" in error["remedy"]
        assert not connection.volumes().get(volume).attachments
        cluster.curve(*export)
        cluster.curve("volume", "unexport", volume)


def start(program: str, cluster, *arguments: str) -> str:
    """The last words of a service that must not start."""
    done = subprocess.run(
        [Path(sys.executable).parent / program, "--secret-file", cluster.directory / "secret",
         *arguments],
        capture_output=True, text=True, cwd="/", timeout=120, check=False,
    )  # fmt: skip
    assert done.returncode == 1, done.stderr
    assert "Traceback" not in done.stderr
    return "\n".join(done.stderr.splitlines()[-2:])


@pytest.mark.parametrize("too_large", ["--data-bytes", "--wal-bytes"])
def test_a_store_that_does_not_fit_gives_its_space_back(cluster, tmp_path, too_large):
    described = json.loads((cluster.directory / "cluster.json").read_text())
    flags = {"--data-bytes": "64MiB", "--wal-bytes": "64MiB", too_large: "1GiB"}
    flags |= {"--cluster-id": described["cluster_id"], "--metaservers": "127.0.0.1:1"}
    flags |= {"--admin-listen": "127.0.0.1:0", "--data-listen": "127.0.0.1:1"}
    (disk := tmp_path / "disk").mkdir()
    shell(f"mkfs.ext4 -q {disk}.img 256M && mount -o loop {disk}.img {disk}")
    try:
        arguments = (f"{flag}={value}" for flag, value in flags.items())
        said = start("curve-chunkserver", cluster, *arguments, f"--store-path={disk}/s", "--format")
        assert f"{HOST}has run out of disk space" in said
        assert shutil.disk_usage(disk).free > 128 << 20
    finally:
        shell(f"umount {disk}")


def test_services_that_cannot_start(cluster, tmp_path):
    described = json.loads((cluster.directory / "cluster.json").read_text())
    meta = ("--metaservers", described["metaservers"][0]["grpc_address"])
    node = (*meta, "--node-id", "n")
    with small_disk(tmp_path / "d") as disk:
        store = ("--store-path", f"{disk}/store", "--data-bytes", "256MiB", "--format")
        store += ("--cluster-id", described["cluster_id"], "--admin-listen", "127.0.0.1:0")
        said = start("curve-chunkserver", cluster, *meta, *store, "--data-listen", "127.0.0.1:1")
        assert f"{HOST}has run out of disk space" in said
        assert f"file system at {disk} " in said
        with read_only(disk):
            for said in (
                start("curve-agent", cluster, *meta, "--directory", f"{disk}/agent"),
                start("curve-csi", cluster, *node, "--endpoint", f"unix://{disk}/csi.sock"),
            ):
                assert f"{HOST}has a read-only file system" in said
                assert f"Mount the file system at {disk} for writing" in said
