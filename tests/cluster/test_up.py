"""`curve up`, `down` and `status` where something of the cluster is missing."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import RunningCluster, processes_of
from harness.programs import forking
from harness.wait import eventually

from curve_py.client.discovery.directory import ClusterDirectory


@pytest.fixture(scope="module")
def own() -> Iterator[RunningCluster]:
    """A cluster of this file; every test leaves all of it running."""
    running = RunningCluster(Path(tempfile.mkdtemp(prefix="curve-test-")))
    running.store_size = "128MiB"
    try:
        with forking.disabled():  # the programs start as they do for a user
            running.up()
        yield running
        running.curve("down", "--delete")
        assert not running.directory.exists()
    finally:
        for pid in processes_of(running.directory):  # none, unless `down` failed
            os.kill(pid, signal.SIGKILL)
        shutil.rmtree(running.directory, ignore_errors=True)


def test_the_servers_keep_their_files_private_and_close_older_ones(own: RunningCluster) -> None:
    data = own.directory / "data"

    def open_to_others() -> list[Path]:
        return [path for path in data.rglob("*") if path.stat().st_mode & 0o077]

    assert open_to_others() == []
    own.crash("metaserver-1")
    own.crash("chunkserver-1")
    for name in ("metaserver-1", "chunkserver-1/wal", "chunkserver-1/data"):
        (data / name).chmod(0o755)
    own.up()
    assert open_to_others() == []


def test_up_names_a_metaserver_that_cannot_start(own: RunningCluster, tmp_path: Path) -> None:
    data = own.directory / "data" / "metaserver-3"
    own.crash("metaserver-3")
    data.rename(tmp_path / "elsewhere")
    failed = own.run("up", json=False)
    assert failed.returncode == 1
    # The cause, which the service says first, not only its remedy.
    assert f"metaserver-3 has ended: {data} is empty" in failed.stderr
    shutil.rmtree(data, ignore_errors=True)
    (tmp_path / "elsewhere").rename(data)
    assert own.curve("up")["started"] == ["metaserver-3"]


def test_a_cluster_that_is_stopped_is_said_to_be(own: RunningCluster) -> None:
    own.curve("down")
    stopped = own.run("volume", "list")
    assert stopped.returncode == 1
    assert f"The cluster in {own.directory} is stopped." in stopped.stderr
    status = own.run("status", json=False)
    assert status.returncode == 1
    assert status.stdout.count("down") == 6
    own.curve("up")
    eventually(lambda: own.run("health", json=False).stdout.startswith("OK\nNOTE  not_strict"))
    own.crash("metaserver-1", "metaserver-2")
    assert "Only 1 of 3 metaservers" in own.run("volume", "list").stderr
    assert own.curve("up")["started"] == ["metaserver-1", "metaserver-2"]


def test_in_the_foreground_a_killed_chunkserver_is_told(own: RunningCluster) -> None:
    own.curve("down")
    command = [sys.executable, "-m", "curve_py.cli.main", "up", "--foreground", "--dir"]
    staying = subprocess.Popen(
        [*command, own.directory], stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True
    )
    assert staying.stderr is not None
    try:
        assert staying.stderr.readline() == "Interrupt to stop the cluster.\n"
        own.crash("chunkserver-1")
        assert "chunkserver-1 has ended: it was killed (SIGKILL)." in staying.stderr.readline()
        assert own.curve("up")["started"] == ["chunkserver-1"]
        assert staying.poll() is None
    finally:
        staying.send_signal(signal.SIGINT)
        staying.communicate(timeout=120)
    assert processes_of(own.directory) == []
    own.curve("up")


def test_a_chunkserver_whose_disk_is_lost_is_replaced(own: RunningCluster) -> None:
    own.crash("chunkserver-2")
    shutil.rmtree(own.directory / "data" / "chunkserver-2")
    failed = own.run("up", json=False)
    assert failed.returncode == 1
    assert "chunkserver-2 has ended: its store is gone" in failed.stderr
    assert "curve up --chunkservers 4, then curve chunkserver remove chunkserver-2 --lost" in (
        " ".join(failed.stderr.split())
    )
    failed = own.run("up", "--chunkservers", "4", json=False)
    assert failed.returncode == 1
    assert "chunkserver-2 has ended" in failed.stderr
    with own.connect() as cluster:
        eventually(lambda: own.chunkserver(cluster, "chunkserver-2").state != "up")
    eventually(lambda: own.run("chunkserver", "remove", "chunkserver-2", "--lost").returncode == 0)
    assert own.curve("up")["started"] == []
    sizes = [c["capacity_bytes"] for c in own.curve("chunkserver", "list")["chunkservers"]]
    assert len(sizes) == 4
    assert len(set(sizes) - {0}) == 1  # the new store is as large as the others


@pytest.mark.long
def test_removing_a_store_leaves_the_new_one_at_its_address(own: RunningCluster) -> None:
    """docs/guides/failures.md, "Replacing a disk"."""

    def stores() -> dict[str, str]:
        return {c["store_id"]: c["name"] for c in own.curve("chunkserver", "list")["chunkservers"]}

    def is_whole() -> bool:
        with own.connect() as cluster:
            return cluster.status().copysets_degraded == 0

    def is_down(store_id: str) -> bool:
        with own.connect() as cluster:
            return any(c.store_id == store_id and c.state != "up" for c in cluster.chunkservers())

    eventually(is_whole)  # after the loss of the test before: a second one would be a majority
    before = stores()
    old = next(store_id for store_id, name in before.items() if name == "chunkserver-1")
    own.crash("chunkserver-1")
    shutil.rmtree(own.directory / "data" / "chunkserver-1")
    config = ClusterDirectory(own.directory).config_file("chunkserver-1")
    with subprocess.Popen(["curve-chunkserver", "--config", config, "--format"]) as new:
        try:
            eventually(lambda: len(stores()) > len(before))
        finally:
            new.terminate()
    assert own.curve("up")["started"] == ["chunkserver-1"]
    pid = own.pids()["chunkserver-1"]
    eventually(lambda: is_down(old))
    eventually(lambda: own.run("chunkserver", "remove", old, "--lost").returncode == 0)
    assert own.pids()["chunkserver-1"] == pid
    eventually(is_whole)


def test_down_deletes_nothing_that_is_not_the_clusters(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    small = RunningCluster(tmp_path / "project")
    for folder in (small.directory / "data", small.directory / "log", disk):
        folder.mkdir(parents=True)
    (small.directory / "data" / "chunkserver-1").symlink_to(disk)
    own = [small.directory / "data" / "mine.csv", small.directory / "log" / "mine.log"]
    own += [disk / "mine.iso", disk / "state-2024.csv", disk / "report.new"]
    for file in own:
        file.write_text("mine")
    small.run(
        "up", "--store-size", "64MiB", "--chunkservers", "1", "--metaservers", "1", json=False
    )
    assert (disk / "wal").exists()
    small.curve("down", "--delete")
    left = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert sorted(left) == sorted(own)


def test_down_ends_what_runs_of_a_deleted_directory(tmp_path: Path) -> None:
    small = RunningCluster(tmp_path / "small")
    small.store_size = "64MiB"
    made = small.run(
        "up", "--store-size", "64MiB", "--chunkservers", "1", "--metaservers", "1", json=False
    )
    assert "has 1 replica" in made.stderr
    assert [pool["replica_count"] for pool in small.curve("status")["pools"]] == [1]
    shutil.rmtree(small.directory)
    assert sorted(small.curve("down")["stopped"]) == ["chunkserver-1", "metaserver-1"]
    assert processes_of(small.directory) == []
    assert small.run("down").returncode == 1
