"""Maintenances, pool deletions and disk classes while chunkservers stop and start."""

import contextlib
import tempfile
from functools import partial
from pathlib import Path

import pytest
from harness.administration import DATA, codes, content, fill, is_settled, say
from harness.cluster import RunningCluster
from harness.loads.pace import PacedVolume
from harness.wait import eventually

from chunkserver.disk_class import detect_disk_class
from curve_py.bench.load import Ledger, Reader, Writer
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.cluster import GONE_AFTER_SECONDS

MIB = 1 << 20
BOUND_SECONDS = 120.0


@pytest.fixture(scope="module")
def cluster():
    """Has a fourth chunkserver, on which replicas could be rebuilt."""
    with tempfile.TemporaryDirectory(prefix="curve-test-") as directory:
        running = RunningCluster(Path(directory))
        running.store_size = "256MiB"
        try:
            running.start(metaservers=1, chunkservers=4)
            yield running
        finally:
            running.run("down")


@pytest.fixture
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture
def curve(cluster):
    return partial(say, cluster)


@contextlib.contextmanager
def checked_load(client, name, pool=""):
    """Yields a function that waits for more writes. No read may be stale, and no write lost."""
    client.volumes().create(name, 512 * MIB, stripe_count=32, pool=pool)
    ledger = Ledger([slot * 8 * MIB for slot in range(64)])
    with client.volumes().open(name) as volume:
        paced = PacedVolume(volume)
        writer, reader = Writer(paced, ledger, 1), Reader(paced, ledger, 2)

        def await_writes():
            paced.hurry(1000)
            count = len(writer.latencies.samples)
            eventually(lambda: len(writer.latencies.samples) > count + 200)

        writer.start()
        reader.start()
        try:
            yield await_writes
        finally:
            writer.end(BOUND_SECONDS)
            reader.end(BOUND_SECONDS)
        ledger.check_all(volume)
        assert (writer.error, reader.error, ledger.stale) == (None, None, [])


@pytest.mark.long
def test_io_goes_on_and_nothing_is_rebuilt_during_a_maintenance(cluster, client, curve):
    def seen():
        return cluster.chunkserver(client, "chunkserver-1")

    eventually(lambda: is_settled(client) and seen().leader_count)
    assert "I/O" in curve(f"chunkserver maintenance on --host {seen().server}", fails=True)
    with checked_load(client, "busy") as await_writes:
        assert "safe to stop" in curve("chunkserver maintenance on chunkserver-1 --for 30m")
        assert seen().leader_count == 0
        assert "I/O" in curve("chunkserver maintenance on chunkserver-2", fails=True)
        cluster.crash("chunkserver-1")
        eventually(lambda: seen().heartbeat_age_ms > 1000 * (GONE_AFTER_SECONDS + 5))
        assert "down, maintenance" in curve("chunkserver list")
        await_writes()
    assert {c for c in codes(client) if c.startswith("chunks")} == {"chunkserver_maintenance"}
    tasks = client.tasks()
    assert "replace" not in {each.reason for each in (*tasks.running, *tasks.ended)}
    cluster.up()
    assert "out of maintenance" in curve(f"chunkserver maintenance off --host {seen().server}")
    eventually(lambda: is_settled(client) and seen().leader_count)


@pytest.mark.long
def test_a_chunkserver_is_not_called_safe_to_stop_after_another_has_failed(cluster, client, curve):
    curve("chunkserver drain chunkserver-4")  # a rebuild on it would soon make the stop safe
    eventually(lambda: not cluster.chunkserver(client, "chunkserver-4").assigned_count)
    eventually(lambda: is_settled(client))
    curve("chunkserver maintenance on chunkserver-1")
    cluster.crash("chunkserver-2")
    eventually(lambda: cluster.chunkserver(client, "chunkserver-2").state != "up")
    assert "would stop the I/O" in curve("chunkserver maintenance on chunkserver-1", fails=True)
    cluster.up()
    curve("chunkserver maintenance off chunkserver-1")
    curve("chunkserver undrain chunkserver-4")


@pytest.mark.long
def test_a_store_that_was_down_drops_a_deleted_pool_and_no_other(cluster, client, curve):
    """R1. Its only replica is there, so nothing but the drop can free the space."""
    fill(client, "bystander")
    client.create_pool("doomed", replica_count=1, copyset_count=1, accept_risk=True)
    fill(client, "large", "doomed", DATA * 24)

    def holders():  # balancing may move the replica first
        found = [each.store_id for each in client.chunkservers() if each.used_bytes >= 96 * MIB]
        return is_settled(client) and len(found) == 1 and found

    (store_id,) = eventually(holders)

    def seen():
        return next(each for each in client.chunkservers() if each.store_id == store_id)

    described = ClusterDirectory(cluster.directory).load().chunkservers
    name = next(each.name for each in described if each.data_address == seen().data_address)
    cluster.crash(name)
    curve("volume delete large")
    assert curve("pool delete doomed") == "Pool 'doomed' is deleted.\n"
    cluster.up()
    eventually(lambda: is_settled(client) and seen().used_bytes < 64 * MIB)
    eventually(lambda: not client.status().deletions_pending)
    cluster.crash(name)
    cluster.up()
    client.create_pool("doomed", copyset_count=2)
    fill(client, "large", "doomed")
    assert content(client, "large") == content(client, "bystander") == DATA


@pytest.mark.long
def test_replicas_leave_a_disk_whose_class_changes(cluster, client, curve):
    def stores():
        return next(each.store_ids for each in client.pools() if each.name == "fast")

    def restart_as(disk_class, *names):
        for name in names:
            file = ClusterDirectory(cluster.directory).config_file(name)
            others = file.read_text().partition("disk_class")[0]
            file.write_text(f'{others}disk_class = "{disk_class}"\n')
        cluster.crash(*names)
        cluster.up()

    detected = detect_disk_class(cluster.directory)
    assert {each.disk_class for each in client.chunkservers()} == {detected}
    restart_as("SSD", *cluster.pids("chunkserver"))
    assert "disk class ssd" in curve("pool create fast --copysets 8 --disk-class ssd")
    slow = cluster.chunkserver(client, "chunkserver-2").store_id
    assert slow in stores()
    with checked_load(client, "moving", "fast") as await_writes:
        restart_as("hdd", "chunkserver-2")
        eventually(lambda: slow not in stores())
        await_writes()
    assert "hdd" in curve("chunkserver list")
    assert "class" in {each.reason for each in client.tasks().ended}
