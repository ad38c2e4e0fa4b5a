"""`curve volume import` on a real cluster, from files and web servers."""

from __future__ import annotations

import gzip
import hashlib
import json
import random
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from harness.image_server import MIB, ImageServer, plain_server, write_image
from harness.wait import eventually
from starlette.responses import Response

from curve_py.errors import CorruptError, CurveIoError, NotFoundError

NAME = "imported"
SLOW = "--rate=64KiB/s"  # the background load would take longer than a test may
LARGE = 48  # MiB
FAR = 40 * MIB  # has data that neither the command nor a slow load reads


@pytest.fixture
def client(cluster):
    with cluster.connect() as connected:
        yield connected
        with suppress(NotFoundError):
            connected.volumes().delete(NAME, force=True)


@pytest.fixture
def web(tmp_path):
    with ImageServer(tmp_path) as server:
        yield server


def run_import(cluster, source, *options) -> int:
    """Returns the id of the task, or 0 if the volume is loaded."""
    return cluster.curve("volume", "import", NAME, str(source), *options)["volume"]["load_id"]


def holds(client, content) -> bool:
    with client.volumes().open(NAME) as volume:
        return volume.read(0, volume.size) == content.ljust(volume.size, b"\0")


def withhold_the_middle(request):
    """Keeps a load from finishing, but lets the command read both ends of the file."""
    first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
    return Response(status_code=503) if last >= 5 * MIB and first < 11 * MIB else None


@pytest.mark.parametrize("name", ["disk.raw", "disk.qcow2"])
def test_a_file_is_loaded_before_the_command_returns(cluster, client, tmp_path, name):
    content = write_image(tmp_path / name)
    assert not run_import(cluster, tmp_path / name)
    (tmp_path / name).unlink()
    assert holds(client, content)


def test_so_is_an_image_on_a_server_without_ranges(cluster, client, tmp_path):
    content = write_image(tmp_path / "disk.qcow2", "-c")
    with plain_server(tmp_path) as url:
        assert not run_import(cluster, f"{url}/disk.qcow2")
    assert holds(client, content)


def test_a_part_of_a_disk_is_refused_and_a_whole_one_may_get_a_larger_volume(
    cluster, client, web, tmp_path
):
    (path := tmp_path / "disk.raw").write_bytes(bytes(16 * MIB))
    subprocess.run(["sfdisk", "-q", path], input=b"label: gpt\n,\n", check=True)
    (tmp_path / "part.raw").write_bytes(path.read_bytes()[: 8 * MIB])
    for source in (tmp_path / "part.raw", f"{web.url}/part.raw"):
        with pytest.raises(CorruptError, match="only a part of a disk"):
            client.volumes().import_image(NAME, str(source), size=32 * MIB)
    run_import(cluster, path, "--size=32MiB")
    assert holds(client, path.read_bytes())


def test_so_is_a_compressed_image_with_a_digest(cluster, client, tmp_path, web):
    content = write_image(tmp_path / "disk.vmdk")
    (tmp_path / "disk.gz").write_bytes(
        data := gzip.compress((tmp_path / "disk.vmdk").read_bytes(), 1)
    )
    with pytest.raises(CorruptError, match="digest"):
        client.volumes().import_image(NAME, f"{web.url}/disk.gz", sha256="0" * 64)
    assert not run_import(
        cluster, f"{web.url}/disk.gz", "--sha256", hashlib.sha256(data).hexdigest()
    )
    assert holds(client, content)


@pytest.mark.parametrize("command", ["tar -Sczf a.zip disk.raw", "zip -q a.zip disk.vmdk"])
def test_so_is_the_disk_in_an_archive(cluster, client, tmp_path, web, command):
    content = write_image(tmp_path / "disk.vmdk")
    subprocess.run(command.split(), cwd=tmp_path, check=True)
    assert not run_import(cluster, f"{web.url}/a.zip")
    assert holds(client, content)


def test_a_worker_loads_another_container_on_demand(cluster, client, tmp_path, web):
    content = write_image(tmp_path / "disk.vdi")
    assert run_import(cluster, f"{web.url}/disk.vdi", SLOW)
    assert holds(client, content)


def test_writes_and_discards_during_the_load_stay(cluster, client, tmp_path, web):
    model = bytearray(write_image(tmp_path / "disk.raw"))
    web.intercept = withhold_the_middle
    task = run_import(cluster, f"{web.url}/disk.raw?signature=hidden", "--size=32MiB")
    assert "hidden" not in json.dumps(cluster.curve("task", "list"))
    generator = random.Random(1)
    with client.volumes().open(NAME) as volume:
        for _ in range(40):
            offset, data = generator.randrange(0, 11 * MIB, 4096), generator.randbytes(20480)
            volume.write(offset, data)
            model[offset : offset + len(data)] = data
            offset = generator.randrange(0, 12 * MIB, 65536)
            volume.discard(offset, 65536)
            model[offset : offset + 65536] = bytes(65536)
        volume.write(12 * MIB + 512, b"part" * 128)  # the rest of this sector must be fetched
        model += b"part" * 128
        assert volume.read(14 * MIB, 4 * MIB) == bytes(4 * MIB)
    assert client.transfers().get(task).state != "done"
    web.intercept = lambda _: None
    cluster.curve("task", "wait", str(task))
    web.stop()
    assert holds(client, model)


def test_a_read_waits_while_the_source_is_away(cluster, client, tmp_path, web):
    content = write_image(tmp_path / "disk.qcow2", "-c", mebibytes=LARGE)
    task = run_import(cluster, f"{web.url}/disk.qcow2", SLOW)
    with ThreadPoolExecutor() as threads, client.volumes().open(NAME) as volume:
        assert volume.read(23 * MIB, 4096) == content[23 * MIB :][:4096]
        web.stop()
        read = threads.submit(volume.read, FAR, 4096)
        eventually(
            lambda: client.transfers().get(task).state == "waiting", "the load does not wait"
        )
        assert web.url in cluster.run("health").stdout
        assert volume.read(23 * MIB, 4096) == content[23 * MIB :][:4096]
        assert not read.done()
        web.start()
        assert read.result() == content[FAR:][:4096]


def test_a_read_fails_once_the_source_has_changed(cluster, client, tmp_path, web):
    content = write_image(tmp_path / "disk.qcow2", mebibytes=LARGE)
    task = run_import(cluster, f"{web.url}/disk.qcow2", SLOW)
    with client.volumes().open(NAME) as volume:
        assert volume.read(0, 4096) == content[:4096]
        write_image(tmp_path / "disk.qcow2", mebibytes=LARGE, seed=1)
        with pytest.raises(CurveIoError):
            volume.read(FAR, 4096)
        assert volume.read(0, 4096) == content[:4096]
    failed = cluster.run("task", "wait", str(task), json=False)
    assert failed.returncode == 1
    assert "has changed" in failed.stderr


def interrupt_import(cluster, client, path, number) -> None:
    def has_begun():
        with suppress(NotFoundError):
            return client.transfers().get(client.volumes().get(NAME).load_id).done_bytes

    command = [sys.executable, "-m", "curve_py.cli.main", "volume", "import", NAME, path]
    command += ["--rate=512KiB/s", "--dir", cluster.directory]
    with subprocess.Popen(
        ["env", "--default-signal=INT", *command],
        stderr=subprocess.PIPE,
    ) as importing:
        try:
            eventually(has_begun, "the load does not begin")
            importing.send_signal(number)
            assert b"Traceback" not in importing.communicate(timeout=60)[1]
            assert importing.returncode != 0
        finally:
            importing.kill()


def test_an_interrupted_import_of_a_file_leaves_no_volume(cluster, client, tmp_path):
    write_image(tmp_path / "disk.qcow2", mebibytes=LARGE)
    interrupt_import(cluster, client, tmp_path / "disk.qcow2", signal.SIGINT)
    with pytest.raises(NotFoundError):
        client.volumes().get(NAME)


@pytest.mark.long
def test_a_killed_import_of_a_file_resumes_only_with_that_file(cluster, client, tmp_path):
    content = write_image(tmp_path / "disk.qcow2", mebibytes=LARGE)
    interrupt_import(cluster, client, tmp_path / "disk.qcow2", signal.SIGKILL)
    other = cluster.run("volume", "import", NAME, str(tmp_path / "disk.raw"), json=False)
    assert "already" in other.stderr
    assert not run_import(cluster, tmp_path / "disk.qcow2")
    assert holds(client, content)
