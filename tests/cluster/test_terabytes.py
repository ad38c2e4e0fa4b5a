"""A real chunkserver with a fully mapped TiB on a sparse device. The tests count bytes and
requests; `tools/bench/measure terabytes` measures the times. They share one store, and run in this
order.
"""

from __future__ import annotations

import json
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.programs import forking
from harness.wait import eventually

from curve_py.cli.output import Output
from curve_py.local.processes import console_script
from curve_py.rules.store_memory import (
    BASE_BYTES,
    CHECKSUM_BYTES_PER_DATA_TIB,
    MAP_BYTES_PER_DATA_TIB,
)

from bench.features.sparse_store import VOLUME, sparse_store

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="loop devices need root")

SECTOR, BLOCK, MIB, GIB, TIB = 4096, 65536, 1024**2, 1024**3, 1024**4
REGIONS = 64
DATA = random.Random(0).randbytes(SECTOR)


@pytest.fixture(scope="module")
def repository(module_directory):
    return f"file://{module_directory('backups')}"


@pytest.fixture(scope="module")
def store(repository):
    """The volume is a TiB of zeros, and so is its snapshot `base`, which was backed up while it
    was still thin.
    """
    # A forked chunkserver would also hold the modules of all other programs in its memory.
    with forking.disabled(), sparse_store(Output(True), TIB) as made:
        made.cluster.snapshots().create(f"{VOLUME}@base")
        curve(made, "backup", "create", f"{VOLUME}@base", "--to", repository)
        made.inflate()
        yield made


def curve(store, *words):
    command = [console_script("curve"), *words, "--dir", store.system.directory, "--json"]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)


def write(store, offsets, name=VOLUME):
    with store.cluster.volumes().open(name) as volume, ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda offset: volume.write(offset, DATA), offsets))
    store.system.wait_drained()


def sectors(count, size_bytes, seed):
    return sorted(random.Random(seed).sample(range(0, size_bytes, SECTOR), count))


class Growth:
    """How much a metric has grown since."""

    def __init__(self, store, name):
        self.read = lambda: store.metric(name)
        self.before = self.read()

    def __call__(self):
        return self.read() - self.before


def test_the_map_takes_the_memory_that_is_planned(store):
    assert store.metric("used_bytes") >= TIB
    planned_bytes = BASE_BYTES + MAP_BYTES_PER_DATA_TIB + CHECKSUM_BYTES_PER_DATA_TIB
    assert store.metric("memory_used_bytes") < planned_bytes
    # The store has no peer, so the forecast for its 1.25 TiB counts checksums beyond the cache.
    assert store.metric("memory_needed_full_bytes") > 1.2 * planned_bytes


def test_a_diff_and_an_incremental_backup_cost_what_has_changed(store, repository):
    offsets = sectors(20, TIB, 1)
    write(store, offsets)
    store.cluster.snapshots().create(f"{VOLUME}@next")
    requests = Growth(store, "status_requests_total")
    reached = []
    names = f"{VOLUME}@next", f"{VOLUME}@base"
    changed = list(store.cluster.snapshots().diff(*names, progress=lambda *at: reached.append(at)))
    assert reached == [(region * 16 * GIB, TIB) for region in range(1, REGIONS + 1)]
    assert changed == [(offset, SECTOR) for offset in offsets]
    assert requests() < 3 * REGIONS + 5 * len(offsets)
    requests, read = Growth(store, "status_requests_total"), Growth(store, "read_bytes_total")
    curve(store, "backup", "create", f"{VOLUME}@next", "--to", repository)
    assert read() == len(offsets) * BLOCK
    assert requests() < 3 * REGIONS + 60 * len(offsets)


def test_scattered_writes_under_a_snapshot_take_little_more_than_their_size(store):
    offsets = sectors(GIB // SECTOR // 100, GIB, 2)
    used = Growth(store, "used_bytes")
    write(store, offsets)
    assert used() < 1.3 * len(offsets) * SECTOR


def test_deleting_snapshots_moves_only_what_has_changed(store):
    moved = Growth(store, "layer_moved_bytes_total")
    for name in ("base", "next"):
        store.cluster.snapshots().delete(f"{VOLUME}@{name}")
    eventually(lambda: moved() > 0 and store.metric("layers_to_merge") == 0, seconds=120)
    store.system.wait_drained()
    assert moved() < 12 * MIB


def test_random_writes_cost_a_fraction_of_a_map_sector_and_survive_a_crash(store):
    offsets = sectors(20_000, TIB, 3)
    map_bytes = Growth(store, "map_written_bytes_total")
    write(store, offsets)
    assert map_bytes() < 0.15 * len(offsets) * SECTOR
    assert store.metric("delta_log_bytes") > 0
    store.restart()
    with store.cluster.volumes().open(VOLUME) as volume:
        assert all(volume.read(offset, SECTOR) == DATA for offset in offsets[::20])


def test_a_check_of_a_thin_volume_compares_only_what_is_stored(store):
    store.cluster.volumes().create("thin", 16 * TIB)
    write(store, sectors(10, 16 * TIB, 4), "thin")
    compared = Growth(store, "scrub_chunks_compared_total")
    report = curve(store, "volume", "check", "thin")
    assert (report["chunks"], report["differences"]) == (16 * TIB // (16 * MIB), [])
    assert compared() < 2000


@pytest.mark.long
def test_a_deleted_volume_is_discarded(store):
    for snapshot in list(store.cluster.snapshots().list()):  # it would keep the data
        store.cluster.snapshots().delete(snapshot.name)
    store.wait_for_discards()
    before = store.device_counts().discarded_bytes
    store.delete_volume()
    eventually(lambda: store.device_counts().discarded_bytes - before > 0.9 * TIB, seconds=240)
