"""Rename, trash, pool settings, pool deletion and maintenance, on one cluster of real processes."""

from __future__ import annotations

import contextlib
import json
import random
import tempfile
from pathlib import Path

import httpx
import pytest
from harness.cluster import RunningCluster
from harness.loads.pace import PacedVolume
from harness.wait import eventually

from chunkserver.disk_class import detect_disk_class
from csi_driver.operator.first_pool import create_first_pool
from curve_py.bench.load import Ledger, Reader, Writer
from curve_py.cli.main import main
from curve_py.client import AsyncCluster
from curve_py.discovery.directory import ClusterDirectory
from curve_py.errors import FencedError
from curve_py.local.cluster import GONE_AFTER_SECONDS
from curve_py.proto import meta_pb2 as pb
from curve_py.rules.pool_settings import pool_settings

MIB = 1 << 20
DATA = random.Random(1).randbytes(4 * MIB)
BOUND_SECONDS = 120.0


@pytest.fixture(scope="module")
def cluster():
    """Has a fourth chunkserver, on which replicas could be rebuilt."""
    with tempfile.TemporaryDirectory(prefix="curve-test-") as directory:
        running = RunningCluster(Path(directory))
        running.store_size = "256MiB"
        try:
            running.up("--metaservers", "1", "--chunkservers", "4")
            yield running
        finally:
            running.run("down")


@pytest.fixture
def client(cluster):
    with cluster.connect() as connected:
        yield connected


@pytest.fixture
def curve(cluster, capsys):
    """Runs a command in this process. Returns its output, or its error if it has to fail."""

    def run(line, fails=False):
        code = main([*line.split(), "--dir", str(cluster.directory)])
        printed = capsys.readouterr()
        assert code == int(fails), printed
        return printed.err if fails else printed.out

    return run


def fill(client, name, pool="", data=DATA):
    created = client.volumes().create(name, len(data), pool=pool)
    with client.volumes().open(name) as volume:
        volume.write(0, data)
    return created


def content(client, name):
    with client.volumes().open(name) as volume:
        return bytes(volume.read(0, len(DATA)))


def codes(client):
    return {each.code for each in client.health().findings}


def is_settled(client):
    status = client.status()
    return not (status.copysets_degraded or status.recovery.running) and all(
        each.state == "up" and each.replica_count == each.assigned_count
        for each in status.chunkservers
    )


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


def test_a_renamed_volume_keeps_its_data_and_snapshots(client, curve):
    before = fill(client, "old")
    curve("snapshot create old@monday")
    with client.volumes().open("old"):
        assert "attached" in curve("volume rename old new", fails=True)
    assert curve("volume rename old new") == "Volume 'old' is named 'new' now.\n"
    fill(client, "old", data=DATA[::-1])
    assert "'new'" in curve("volume rename old new", fails=True)
    assert client.volumes().get("new").uuid == before.uuid
    assert content(client, "new") == content(client, "new@monday") == DATA


def test_the_trash_gives_back_the_data_and_not_the_attachment(client, curve):
    assert "trash time 7d" in curve("pool create kept --copysets 2 --trash-time 1w")
    first = fill(client, "twin", "kept")
    with client.volumes().open("twin") as stale:
        assert f"curve trash restore --id {first.volume_id}" in curve("volume delete twin --force")
        fill(client, "twin", "kept", DATA[::-1])
        expiry = json.loads(curve("volume delete twin --json"))["trash_expires_at_ms"]
        assert json.loads(curve("trash list --json"))["volumes"][1]["expires_at_ms"] == expiry
        assert curve("trash list").count("twin") == 2
        assert "trash" in curve("pool delete kept", fails=True)
        for unclear in ("restore twin", "purge", "purge twin --all", "purge --id -1"):
            curve(f"trash {unclear}", fails=True)
        curve(f"trash restore --id {first.volume_id} --as elder")
        with pytest.raises(FencedError):
            stale.write(0, bytes(4096))
    assert curve("trash restore twin") == "Volume 'twin' is restored.\n"
    assert (content(client, "elder"), content(client, "twin")) == (DATA, DATA[::-1])
    assert "is deleted" in curve("volume delete twin --skip-trash")
    curve("volume delete elder")
    assert curve("trash purge --all --pool default") == "0 volumes are deleted for good.\n"
    assert curve("trash purge --all") == "1 volume is deleted for good.\n"


def test_limits_refuse_growth_and_are_reported(client, curve):
    assert "tape" in curve("pool create small --class tape", fails=True)
    curve("pool create small --copysets 1 --quota 4MiB")
    fill(client, "bounded", "small")
    assert "quota" in curve("volume resize bounded 1GiB", fails=True)
    assert "pool_near_limit" in codes(client)
    for verb in ("pool list", "status"):
        assert "quota 4 MiB" in curve(verb)
    curve("pool update small --quota none --overcommit 1.5")
    assert "overcommit" in curve("volume resize bounded 1GiB", fails=True)
    of_chart = pb.CreatePoolRequest(name="small", settings=pool_settings(overcommit="10"))
    create_first_pool(client.client, of_chart, 4, BOUND_SECONDS)
    curve("volume resize bounded 1GiB")
    assert "pool_near_limit" not in codes(client)


def test_the_rest_api_has_the_verbs(client, curve):
    link = json.loads(curve("dashboard --json"))
    root, headers = f"{link['addresses'][0]}/api/v1", {"Authorization": f"Bearer {link['token']}"}
    with httpx.Client(base_url=root, headers=headers, timeout=150, trust_env=False) as http:

        def api(route, **body):
            answer = http.request(*route.split(), json=body or None)
            assert answer.is_success, answer.text
            return answer.content and answer.json()

        api("POST /pools", name="web", copyset_count=1, overcommit=2)
        pool = api("PATCH /pools/web", trash_time="1h")
        assert (pool["overcommit_percent"], pool["trash_seconds"]) == (200, 3600)
        volume_id = api("POST /volumes", name="a", size=MIB, pool="web")["volume_id"]
        api("POST /volumes/a/rename", name="b")
        api("DELETE /volumes/b")
        assert [each["name"] for each in api("GET /trash?pool=web")["volumes"]] == ["b"]
        assert api(f"POST /trash/{volume_id}/restore")["name"] == "b"
        api("DELETE /volumes/b")
        api(f"DELETE /trash/{volume_id}")
        api("DELETE /pools/web")
        eventually(lambda: is_settled(client))
        stores = [client.chunkservers()[0].store_id]
        begun = api("POST /chunkservers/maintenance/on", store_ids=stores, wait=False)
        assert [each["condition"] for each in begun["chunkservers"]] == ["maintenance"]
        ended = api("POST /chunkservers/maintenance/off", store_ids=stores)
        assert [each["condition"] for each in ended["chunkservers"]] == ["up"]


async def test_the_asyncio_client_restores_and_the_trash_expires(cluster, client):
    async with AsyncCluster(client.metaservers, client.secret) as other:
        await other.create_pool("brief", copyset_count=1, trash_time="1h")
        await other.volumes().create("x", MIB, pool="brief")
        await other.volumes().rename("x", "y")
        await other.volumes().delete("y")
        assert [each.name async for each in other.trash().list("brief")] == ["y"]
        await other.trash().restore("y")
        await other.update_pool("brief", trash_time=1)
        assert await other.volumes().delete("y")
        eventually(lambda: not list(client.trash().list("brief")))
        await other.delete_pool("brief")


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
        cluster.kill("chunkserver-1")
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
    eventually(lambda: is_settled(client))
    curve("chunkserver maintenance on chunkserver-1")
    cluster.kill("chunkserver-2")
    eventually(lambda: cluster.chunkserver(client, "chunkserver-2").state != "up")
    assert "would stop the I/O" in curve("chunkserver maintenance on chunkserver-1", fails=True)
    cluster.up()
    curve("chunkserver maintenance off chunkserver-1")


@pytest.mark.long
def test_a_store_that_was_down_drops_a_deleted_pool_and_no_other(cluster, client, curve):
    """R1. Its only replica is there, so nothing but the drop can free the space."""
    fill(client, "bystander")
    client.create_pool("doomed", replica_count=1, copyset_count=1)
    fill(client, "large", "doomed", DATA * 24)

    def holders():  # balancing may move the replica first
        found = [each.store_id for each in client.chunkservers() if each.used_bytes >= 96 * MIB]
        return is_settled(client) and len(found) == 1 and found

    (store_id,) = eventually(holders)

    def seen():
        return next(each for each in client.chunkservers() if each.store_id == store_id)

    described = ClusterDirectory(cluster.directory).load().chunkservers
    name = next(each.name for each in described if each.data_address == seen().data_address)
    cluster.kill(name)
    curve("volume delete large")
    assert curve("pool delete doomed") == "Pool 'doomed' is deleted.\n"
    cluster.up()
    eventually(lambda: is_settled(client) and seen().used_bytes < 64 * MIB)
    eventually(lambda: not client.status().deletions_pending)
    cluster.kill(name)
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
        cluster.kill(*names)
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
