"""The space of snapshots: it is shared, also after a backfill, and all of it comes back.

The tests measure what the stores use, so they have clusters of their own.
"""

from __future__ import annotations

import contextlib
import shutil
import tempfile
from pathlib import Path

import pytest
from harness.cluster import RunningCluster
from harness.models.volume import KIB, MIB, Model
from harness.wait import eventually

from curve_py.errors import NoSpaceError


@contextlib.contextmanager
def small_cluster(chunkservers):
    running = RunningCluster(Path(tempfile.mkdtemp(prefix="curve-snapshots-")))
    running.store_size = "128MiB"
    try:
        running.start(metaservers=1, chunkservers=chunkservers)
        with running.connect() as client:
            yield running, client
    finally:
        running.run("down")
        shutil.rmtree(running.directory, ignore_errors=True)


@pytest.fixture(scope="module")
def client():
    with small_cluster(1) as (_, connected):
        yield connected


@pytest.fixture
def model(client):
    made = Model(client)
    yield made
    made.clear()
    until_used(client, 0)


def until_used(client, used_bytes):
    def used():
        return {(c.used_bytes, c.reserved_bytes) for c in client.chunkservers() if c.state == "up"}

    try:
        eventually(lambda: used() == {(used_bytes, 0)}, "")
    except AssertionError:
        pytest.fail(f"the stores use and reserve {used()} instead of {used_bytes} bytes")


def test_deleting_in_any_order_keeps_the_rest_and_frees_everything(client, model):
    members = ("{}", "{}@1", "{}@2", "{}-clone", "{}-clone@1", "{}-second")
    orders = {
        "oldest": (1, 2, 0, 4, 3, 5),
        "newest": (5, 3, 4, 0, 2, 1),
        "mixed": (0, 4, 1, 3, 2, 5),
    }
    for family in orders:
        volume, first, second, clone, of_clone, of_of_clone = (m.format(family) for m in members)
        model.create(volume, MIB)
        for snapshot in (first, second):
            model.scribble(volume)
            model.snapshot(snapshot)
        model.clone(first, clone)
        model.scribble(clone)
        model.snapshot(of_clone)
        model.clone(of_clone, of_of_clone)
        for name in (volume, clone, of_of_clone):
            model.scribble(name)
    for step in range(len(members)):
        for family, order in orders.items():
            model.delete(members[order[step]].format(family))
        model.verify()
    until_used(client, 0)


def test_deleting_frees_what_was_announced(client, model):
    model.create("data")
    model.write("data", 0, 4 * MIB)
    model.snapshot("data@1")
    model.clone("data@1", "copy")
    until_used(client, 4 * MIB)
    model.volumes.flatten("copy")
    model.write("data", 0, MIB)
    until_used(client, 9 * MIB)
    assert model.snapshots.get("data@1", with_space=True).freed_bytes == MIB
    model.delete("data@1")
    until_used(client, 8 * MIB)
    model.verify()


def fill_pool(model):
    model.volumes.create("filler", "1GiB")
    with model.volumes.open("filler") as filler:
        offset = 0
        for size in (MIB, 64 * KIB):
            with contextlib.suppress(NoSpaceError):
                while True:
                    offset += filler.write(offset, b"f" * size)
    return offset


def test_a_flattening_is_refused_until_it_fits_and_is_then_a_task(client, model):
    model.create("data", 8 * MIB)
    model.write("data", 0, 8 * MIB)
    model.snapshot("data@1")
    model.clone("data@1", "copy")
    fill_pool(model)
    eventually(lambda: client.pools()[0].free_bytes < 4 * MIB)
    with pytest.raises(NoSpaceError, match="flattening of 'copy'"):
        model.volumes.flatten("copy")
    assert not model.volumes.get("copy").flattening

    model.volumes.delete("filler", skip_trash=True)
    flat = eventually(lambda: model.volumes.flatten("copy"), retry_on=NoSpaceError)
    assert not flat.source
    task = [each for each in client.tasks().transfers if each.name == "copy"][-1]
    assert (task.kind, task.state, task.done_bytes) == ("flatten", "done", 8 * MIB)
    model.verify()


def test_a_full_pool_recovers_by_deleting_a_snapshot(client, model):
    model.create("data", 32 * MIB)
    model.write("data", 0, 32 * MIB)
    model.snapshot("data@1")
    model.write("data", 0, 16 * MIB)  # so that the snapshot and the volume share the other half
    offset = fill_pool(model)
    with pytest.raises(NoSpaceError):
        model.write("data", 31 * MIB, 64 * KIB)  # an overwrite needs space after a snapshot
    model.delete("data@1")
    until_used(client, offset + 32 * MIB)
    model.write("data", 24 * MIB, 8 * MIB)
    model.verify()
    model.volumes.delete("filler")


@pytest.mark.long
def test_a_replaced_chunkserver_shares_as_the_others_do():
    with small_cluster(3) as (running, client):
        model = Model(client)
        model.create("data", 8 * MIB)
        model.write("data", 0, 8 * MIB)
        for number in range(3):
            model.snapshot(f"data@{number}")
            model.write("data", number * MIB, MIB)
            model.clone(f"data@{number}", f"clone-{number}")
        with model.volumes.open("clone-0") as clone:
            clone.discard(4 * MIB, MIB)
        model.content["clone-0"][4 * MIB : 5 * MIB] = bytes(MIB)

        running.up("--chunkservers", "4")
        lost = running.chunkserver(client, "chunkserver-1").store_id
        running.crash("chunkserver-1")
        eventually(
            lambda: running.chunkserver(client, "chunkserver-1").state != "up", "it stays up"
        )
        client.remove_chunkserver(lost, lost=True)

        def is_replaced():
            stores = {r.store_id for copyset in client.copysets() for r in copyset.replicas}
            return lost not in stores and not client.status().copysets_degraded

        eventually(is_replaced, "the chunkserver is not replaced")
        until_used(client, 11 * MIB)
        assert running.curve("volume", "check", "data@1")["chunks"] > 0
        for name in ("data", "clone-0"):
            checks = model.volumes.check(name)
            assert not [check for check in checks if check.error or check.differences]
        model.verify()
