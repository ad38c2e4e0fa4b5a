"""Volumes move between the pools of a real cluster, with their snapshots and users (R27)."""

from __future__ import annotations

import contextlib
import itertools
import random
import time

import pytest
from harness.cluster import RunningCluster
from harness.loads.moving import GIB, Writing, is_allocated_alike
from harness.models.volume import KIB, MIB, Model
from harness.wait import eventually

from curve_py.backup.changes import Changes
from curve_py.backup.parallel import Throttle
from curve_py.client import AttachMode
from curve_py.errors import ConflictError, FencedError, NoSpaceError
from curve_py.programs.worker.move_pieces import changed_chunks


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    running = RunningCluster(tmp_path_factory.mktemp("moves") / "cluster", "256MiB")
    try:
        running.start(metaservers=1)
        with running.connect() as client:
            client.create_pool("fast", copyset_count=8, trash_time=0)
            client.update_pool("default", trash_time=0)
        yield running
    finally:
        running.remove()


@pytest.fixture
def client(site):
    with site.connect() as connected:
        yield connected
        for snapshot in list(connected.snapshots().list()):
            with contextlib.suppress(ConflictError):
                connected.snapshots().delete(snapshot.name, force=True)
        for volume in list(connected.volumes().list()):
            connected.volumes().delete(volume.name, force=True)
        for snapshot in list(connected.snapshots().list()):
            connected.snapshots().delete(snapshot.name, force=True)
        # Nothing is left of either side, or of the move's hidden snapshots.
        eventually(
            lambda: [each.used_bytes for each in connected.chunkservers()],
            "empty stores",
            holds=lambda used: not any(used),
        )


def task_of(client, volume):
    return client.transfers().get(volume.move_id)


def steady_bytes(volumes, name):
    """The stores count a write after its flush, and free a merged layer later."""
    readings = []

    def read():
        readings.append(volumes.usage(name).allocated_bytes)
        time.sleep(0.2)
        return len(readings) > 15 and len(set(readings[-15:])) == 1 and readings[-1]

    return eventually(read)


def test_a_volume_keeps_its_snapshots_and_its_clones_stay_behind(site, client):
    model, volumes = Model(client), client.volumes()
    model.create("db")
    for name in ("db@one", "db@aside"):
        model.scribble("db")
        model.snapshot(name)
    model.clone("db@aside", "left")
    client.snapshots().rollback("db@one")
    model.copy("db@one", "db")
    volumes.resize("db", 6 * MIB)
    model.copy("db", "db", 6 * MIB)
    for name in ("db@two", "db@three"):
        model.scribble("db")
        model.snapshot(name)
    model.scribble("db")
    volumes.label("db", {"tier": "gold"})
    volumes.set_qos("db", iops=5000)
    before = volumes.get("db")

    for pool in ("fast", "default", "fast"):
        said = site.curve("volume", "move", "db", "--pool", pool)
        assert (said["changed"], said["volume"]["pool"]) == (True, pool)
        model.verify()
        assert {client.snapshots().get(name).pool for name in model.content if "@" in name} == {
            pool
        }
        model.scribble("db")
        model.scribble("left")
    after = volumes.get("db")
    assert (after.volume_id, after.uuid, after.labels, after.qos, after.snapshot_count) == (
        before.volume_id,
        before.uuid,
        before.labels,
        before.qos,
        4,
    )
    assert volumes.get("left").pool == "default"
    assert not site.curve("volume", "move", "db", "--pool", "fast")["changed"]

    # Every order to the stores must name the moved data.
    model.snapshot("db@four")
    model.clone("db@two", "later")
    model.scribble("later")
    volumes.flatten("later")
    client.snapshots().rollback("db@three")
    model.copy("db@three", "db")
    model.delete("db@one")
    model.verify()
    model.scribble("db")
    eventually(lambda: volumes.usage("db").allocated_bytes)
    assert volumes.conditions([after.volume_id])[0].used_bytes
    assert sum(each.chunks for each in volumes.check("db")) > 0
    assert volumes.move("left", "fast").source == ""
    model.verify()


def test_the_next_backup_is_incremental_and_has_the_discards(site, client, tmp_path):
    model, url = Model(client), f"file://{tmp_path}"
    model.create("db")
    model.write("db", 0, 4 * MIB)
    model.snapshot("db@full")
    client.transfers().wait(client.backups().create("db@full", url).task_id)
    with client.volumes().open("db") as volume:
        volume.discard(MIB, 128 * KIB)
        client.volumes().move("db", "fast")
        volume.discard(2 * MIB, 64 * KIB)
        volume.write(3 * MIB, b"x" * 4 * KIB)
    model.content["db"][MIB : MIB + 128 * KIB] = bytes(128 * KIB)
    model.content["db"][2 * MIB : 2 * MIB + 64 * KIB] = bytes(64 * KIB)
    model.content["db"][3 * MIB : 3 * MIB + 4 * KIB] = b"x" * 4 * KIB
    model.snapshot("db@next")

    assert list(client.snapshots().diff("db@next", base="db@full")) == [
        (MIB, 128 * KIB),
        (2 * MIB, 64 * KIB),
        (3 * MIB, 4 * KIB),
    ]
    task = client.transfers().wait(client.backups().create("db@next", url).task_id)
    assert task.base
    done = site.run("backup", "restore", "db", "restored", "--wait", "--from", url, json=False)
    assert "The newest complete backup is 'db@next'" in done.stderr
    model.copy("db@next", "restored")
    model.verify()


def test_a_thin_volume_stays_thin(client):
    volumes = client.volumes()
    volumes.create("thin", 1024 * GIB + 512, sector_size=512)
    with volumes.open("thin") as volume:
        for offset in (0, 16 * GIB - 4 * KIB, 700 * GIB + 512, volume.size - 8 * KIB):
            volume.write(offset, b"t" * 8 * KIB)
    volumes.clone("thin", "twin")
    volumes.move("thin", "fast")
    with volumes.open("thin") as moved, volumes.open("twin") as twin:
        assert is_allocated_alike(moved, twin)
        assert moved.read(moved.size - 8 * KIB, 8 * KIB) == b"t" * 8 * KIB
        assert moved.read(700 * GIB, 9 * KIB) == bytes(512) + b"t" * 8 * KIB + bytes(512)


def test_snapshots_keep_their_space_and_their_diffs(client):
    volumes, snapshots, rng = client.volumes(), client.snapshots(), random.Random(1)
    model, names = Model(client), ["db@full", "db@one", "db@aside", "db@grown", "db@last"]
    model.create("db")
    model.write("db", 0, 4 * MIB)

    def scatter():
        model.scribble("db")
        with volumes.open("db") as volume:
            for offset in rng.sample(range(0, volume.size, 4 * KIB), 100):
                model._write(volume, offset, 4 * KIB)

    def diffs():
        pairs = [*itertools.combinations(names, 2), *((None, name) for name in names)]
        return {
            (base, name, sector)
            for base, name in pairs
            for offset, size in snapshots.diff(name, base)
            for sector in range(offset, offset + size, 4 * KIB)
        }

    for name in names:
        if name == "db@grown":
            snapshots.rollback("db@one")
            volumes.resize("db", 6 * MIB)
            model.copy("db@one", "db", 6 * MIB)
        scatter()
        model.snapshot(name)
    scatter()
    before = diffs()
    with volumes.open("db", AttachMode.READ_ONLY) as head:
        last_id = snapshots.get("db@last").snapshot_id
        head_changes = int.from_bytes(head.block_status(0, head.size, changed_since=last_id))
    used_bytes, totals = steady_bytes(volumes, "db"), set()
    for pool in ("fast", "default"):
        task_id = volumes.move("db", pool, wait=False).move_id
        done = client.transfers().wait(task_id, progress=lambda task: totals.add(task.size_bytes))
        # The total is known from the start. It also counts the discards behind the last snapshot.
        assert all(1 <= total / done.done_bytes < 1.2 for total in totals - {0}), totals
        after = diffs()
        assert after <= before
        # Only a discard of sectors that had no data leaves no trace in the copy.
        for base, name, sector in before - after:
            assert base
            assert before.isdisjoint({(None, base, sector), (None, name, sector)})
        assert steady_bytes(volumes, "db") <= 1.1 * used_bytes
    model.verify()
    with volumes.open("db", AttachMode.READ_ONLY) as head:
        changes = int.from_bytes(head.block_status(0, head.size, changed_since=last_id))
        assert changes
        assert not changes & ~head_changes


@pytest.mark.parametrize("has_snapshot", [False, True])
def test_the_first_copy_keeps_sparse_blocks_packed(client, has_snapshot):
    model, volumes = Model(client), client.volumes()
    model.create("db")
    model.snapshot("db@empty")
    with volumes.open("db") as volume:
        for offset in range(0, volume.size, 64 * KIB):
            model._write(volume, offset, 4 * KIB)
        data_bytes = volume.size // 16
    if has_snapshot:
        model.snapshot("db@sparse")
    used_bytes = steady_bytes(volumes, "db")
    model.delete("db@empty")
    assert steady_bytes(volumes, "db") == used_bytes == 3 * data_bytes  # in three replicas

    for pool in ("fast", "default"):
        volumes.move("db", pool)
        assert steady_bytes(volumes, "db") <= 1.1 * used_bytes
        model.verify()
    model.scribble("db")
    model.verify()


def test_a_round_of_a_thin_volume_costs_what_has_changed(client, monkeypatch):
    volumes, size = client.volumes(), 16 * 1024 * GIB
    volumes.create("thin", size)
    with volumes.open("thin") as volume:
        volume.write(5 * GIB, b"a" * 4 * KIB)
        client.snapshots().create("thin@a")
        for offset in (0, size - 4 * KIB):
            volume.write(offset, b"b" * 4 * KIB)
        client.snapshots().create("thin@b")
    assert volumes.move("thin", "fast").pool == "fast"
    with volumes.open("thin@b") as moved:
        asked, status = [], moved.block_status

        def counted(offset, size, **options):
            asked.append(size)
            return status(offset, size, **options)

        monkeypatch.setattr(moved, "block_status", counted)
        base_id = client.snapshots().get("thin@a").snapshot_id
        chunks = changed_chunks(moved, Changes(moved, size, Throttle(), base_id, size))
        assert [each.offset for each in chunks] == [0, size - 16 * MIB]
        assert asked == [16 * MIB] * 4
        assert moved.read(size - 4 * KIB, 4 * KIB) == b"b" * 4 * KIB
        assert moved.read(5 * GIB, 4 * KIB) == b"a" * 4 * KIB


def test_writers_and_readers_go_on_there_and_back(client):
    volumes = client.volumes()
    volumes.create("busy", 32 * MIB, stripe_unit_bytes=64 * KIB, stripe_count=4)
    with (
        volumes.open("busy", AttachMode.SHARED) as shared,
        volumes.open("busy", AttachMode.READ_ONLY) as reader,
        Writing(shared) as writing,
    ):
        for number, pool in enumerate(("fast", "default")):
            task_id = volumes.move("busy", pool, wait=False).move_id
            client.snapshots().create(f"busy@during{number}")
            volumes.resize("busy", (20 + 20 * number) * GIB)
            client.transfers().wait(task_id)
            writing.goes_on()
        writes = writing.stop()
        assert writing.verified_in(reader) == writes
        assert [a.attachment_id for a in volumes.get("busy").attachments] == [
            shared.attachment_id,
            reader.attachment_id,
        ]
        shared.refresh()
        shared.write(39 * GIB, b"e" * 4 * KIB)
        for number in range(2):
            with volumes.open(f"busy@during{number}") as snapshot:
                writing.verified_in(snapshot)
        # After the move, a client that is put out gets errors again, and does not wait.
        shared._watcher.close()
        with volumes.open("busy", steal=True), pytest.raises(FencedError):
            shared.write(0, bytes(4 * KIB))


def test_a_move_waits_for_those_that_cannot_follow_and_can_be_cancelled(site, client):
    model, volumes = Model(client), client.volumes()
    model.create("db")
    model.scribble("db")
    model.snapshot("db@read")
    with volumes.open("db", holder="stuck program") as volume, volumes.open("db@read") as reader:
        volume._watcher.close()  # like a client that knows nothing of moves
        moving = volumes.move("db", "fast", wait=False)
        assert volumes.move("db", "fast", wait=False).move_id == moving.move_id
        with pytest.raises(ConflictError, match="is moving to pool 'fast'"):
            volumes.move("db", "default")
        with pytest.raises(ConflictError):
            client.delete_pool("fast")
        eventually(lambda: "Snapshot 'db@read' is attached" in task_of(client, moving).error)
        reader.close()
        eventually(lambda: "stuck program has 'db' attached" in task_of(client, moving).error)
        eventually(lambda: "move_waiting" in site.run("health").stdout)
        model._write(volume, 0, 4 * KIB)
        site.curve("task", "cancel", moving.move_id)
        model._write(volume, 4 * KIB, 4 * KIB)
    assert (volumes.get("db").pool, volumes.get("db").move_id) == ("default", 0)
    model.verify()
    assert volumes.move("db", "fast").pool == "fast"
    model.verify()


def test_a_move_leaves_the_last_space_of_both_pools_to_their_volumes(site, client):
    volumes = client.volumes()
    volumes.create("large", GIB)
    free_bytes = min(each.capacity_bytes for each in client.chunkservers())
    with volumes.open("large") as volume:
        for offset in range(0, free_bytes * 6 // 10, MIB):
            volume.write(offset, b"l" * MIB)

    def is_refused():
        try:
            client.transfers().cancel(volumes.move("large", "fast", wait=False).move_id)
        except NoSpaceError as error:
            return "do not fit" in error.message
        return False

    eventually(is_refused)  # once the stores have reported their use
    assert volumes.get("large").pool == "default"
