"""Background copies on one small store: they are counted, stop, and give their space back."""

from __future__ import annotations

import os
import threading
import time

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.errors import ConflictError, NoSpaceError

MIB = 1 << 20


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("room") / "cluster")
    running.store_size = "128MiB"
    try:
        running.describe(1, 1)
        with running.local.directory.config_file("chunkserver-1").open("a") as file:
            file.write('\n[options]\nlayer_bytes_per_second = "2MiB"\n')
        running.start()
        yield running
    finally:
        running.remove()


@pytest.fixture(scope="module")
def client(site):
    """The snapshot `template@gold` has 40 MiB, so that one copy of it fits and two do not."""
    with site.connect() as connected:
        connected.create_pool("fast", replica_count=1, copyset_count=4, accept_risk=True)
        connected.volumes().create("template", 1024 * MIB)
        write(connected, "template", 40)
        connected.snapshots().create("template@gold")
        yield connected


@pytest.fixture
def volumes(client):
    eventually(lambda: used_mib(client) == 40)
    client.volumes().clone("template@gold", "vm")
    yield client.volumes()
    for each in client.volumes().list():
        if each.name != "template":
            client.volumes().delete(each.name, skip_trash=True)


def write(client, name, mib, first=0):
    with client.volumes().open(name) as volume:
        for at in range(first, first + mib):
            volume.write(at * MIB, os.urandom(MIB))


def used_mib(client):
    return sum(each.used_bytes + each.reserved_bytes for each in client.chunkservers()) / MIB


def test_a_flattening_keeps_its_room_from_other_copies_and_stops_when_cancelled(
    site, client, volumes
):
    volumes.clone("template@gold", "other")
    task_id = volumes.flatten("vm", wait=False).flatten_id
    for copy in (
        lambda: volumes.move("other", "fast"),
        lambda: volumes.clone("template@gold", "new", pool="fast"),
        lambda: volumes.flatten("other"),
    ):
        with pytest.raises(NoSpaceError, match=r"40 MiB to write.*earlier tasks"):
            copy()
    task = eventually(
        lambda: client.transfers().get(task_id),
        holds=lambda t: t.done_bytes and t.state == "running",
    )
    assert (task.kind, task.size_bytes) == ("flatten", 40 * MIB)
    assert "flatten" in site.run("task", "list").stdout

    threading.Timer(0.5, client.transfers().cancel, [task_id]).start()
    with pytest.raises(ConflictError, match="flattening of 'vm', was cancelled"):
        volumes.flatten("vm")
    time.sleep(3)
    stopped_mib = used_mib(client)
    time.sleep(3)
    assert used_mib(client) <= stopped_mib < 80
    assert volumes.get("vm").source == "template@gold"


@pytest.mark.long
def test_a_restore_gives_its_space_back_to_a_volume_that_grows(client, volumes, tmp_path):
    url = tmp_path.as_uri()
    client.transfers().wait(client.backups().create("template@gold", url).task_id)
    task_id = client.backups().restore("template@gold", "new", url, rate="2MiB").load_id
    eventually(lambda: used_mib(client) >= 55)
    for at in range(60):  # this fits only without the restored part
        write(client, "vm", 1, first=100 + at)
        time.sleep(0.2)
    task = eventually(
        lambda: client.transfers().get(task_id), holds=lambda t: t.state == "cancelled", seconds=90
    )
    assert "never used" in task.error
    eventually(lambda: used_mib(client) == 100)


@pytest.mark.parametrize("copy", ["restore", "move"])
def test_a_fast_writer_gets_the_space_of_a_copy_and_then_finds_the_pool_full(
    client, volumes, tmp_path, copy
):
    tasks, url = client.transfers(), tmp_path.as_uri()
    if copy == "restore":
        tasks.wait(client.backups().create("template@gold", url).task_id)
        task_id = client.backups().restore("template@gold", "new", url, rate="4MiB").load_id
    else:
        volumes.clone("template@gold", "new")
        client.snapshots().create("new@read")
        reader = volumes.open("new@read")  # the move copies everything, but cannot switch
        task_id = volumes.move("new", "fast", wait=False).move_id
    eventually(lambda: used_mib(client) >= 55)
    write(client, "vm", 60, first=100)  # this fits only without the copy
    eventually(lambda: tasks.get(task_id).state == "cancelled")
    if copy == "move":
        reader.close()
        client.snapshots().delete("new@read")
    with pytest.raises(NoSpaceError):
        write(client, "vm", 40, first=200)


def test_a_load_counts_its_data_and_can_be_cancelled_while_its_volume_is_unused(
    client, volumes, tmp_path
):
    tasks, url = client.transfers(), tmp_path.as_uri()
    tasks.wait(client.backups().create("template@gold", url).task_id)
    task_id = client.backups().restore("template@gold", "slow", url, rate=MIB).load_id
    task = eventually(lambda: tasks.get(task_id), holds=lambda t: t.done_bytes)
    assert task.done_bytes < task.size_bytes == 40 * MIB
    tasks.cancel(task_id)
    assert "slow" not in [each.name for each in volumes.list()]
    eventually(lambda: tasks.get(task_id).state == "cancelled" and used_mib(client) == 40)
    copy = volumes.clone("template@gold", "copy", pool="fast")
    done = tasks.wait(copy.load_id)
    assert (done.done_bytes, done.size_bytes) == (40 * MIB, 40 * MIB)
