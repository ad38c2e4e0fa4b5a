"""I/O limits on a real cluster. native/client/throttle_test.cc checks the rates."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.client import Cluster, QosLimits, Volume
from curve_py.errors import CurveError, FencedError

LARGE = b"q" * (32 << 20)  # at 64 KiB/s, it takes far longer than any test waits
WAIT_SECONDS = 60


@pytest.fixture
def client(cluster: RunningCluster) -> Iterator[Cluster]:
    with cluster.connect() as connected:
        connected.volumes().create("limited", "64MiB")
        yield connected
        connected.volumes().delete("limited", force=True)


def wait_throttled(volume: Volume) -> None:
    eventually(lambda: volume.stats()["throttled"])


def test_the_command_sets_keeps_and_removes(cluster: RunningCluster, client: Cluster) -> None:
    command = ("volume", "qos", "limited")
    client.volumes().set_qos("limited", iops=500, read_iops=9)
    changed = cluster.curve(*command, "--write-bandwidth=10MiB/s", "--read-iops=0")
    assert QosLimits(**changed["volume"]["qos"]) == QosLimits(iops=500, write_bandwidth=10 << 20)
    assert "like 100MiB" in cluster.run(*command, "--bandwidth=100").stderr
    shown = "Volume 'limited' is limited to 500 IOPS, 10 MiB/s for writes.\n"
    assert cluster.run(*command, json=False).stdout == shown


def test_removing_a_limit_releases_a_waiting_write(client: Cluster) -> None:
    client.volumes().set_qos("limited", write_bandwidth="64KiB")
    with client.volumes().open("limited") as volume, ThreadPoolExecutor() as threads:
        writing = threads.submit(volume.write, 0, LARGE)
        wait_throttled(volume)
        volume.flush()
        assert volume.read(len(LARGE) - 4096, 4096) == bytes(4096)
        client.volumes().set_qos("limited", write_bandwidth=0)
        writing.result(WAIT_SECONDS)
        assert volume.read(0, len(LARGE)) == LARGE


def test_an_open_volume_takes_a_limit_and_can_still_be_fenced(client: Cluster) -> None:
    def read_for_ever() -> None:
        while True:
            volume.read(0, len(LARGE))

    with ThreadPoolExecutor() as threads, client.volumes().open("limited") as volume:
        reading = threads.submit(read_for_ever)
        client.volumes().set_qos("limited", bandwidth="64KiB")
        wait_throttled(volume)
        with client.volumes().open("limited", steal=True), pytest.raises(FencedError):
            reading.result(WAIT_SECONDS)


def test_limits_stay_with_the_volume(client: Cluster) -> None:
    volumes, snapshots = client.volumes(), client.snapshots()
    volumes.set_qos("limited", iops=100)
    snapshots.create("limited@a")
    assert volumes.get("limited@a").qos == QosLimits()
    assert volumes.clone("limited@a", "unlimited").qos == QosLimits()
    with pytest.raises(CurveError, match="given I/O limits"):
        volumes.set_qos("limited@a", iops=1)
    volumes.set_qos("limited", iops=200)
    snapshots.rollback("limited@a")
    assert volumes.resize("limited", "128MiB").qos == QosLimits(iops=200)
    volumes.delete("unlimited")
    snapshots.delete("limited@a")
