"""A large store that a crash left behind opens under the last release, and the other way round.

Both run with a cache that holds an eighth of the checksums, so their checkpoints merge most
pages from their slots.
"""

from __future__ import annotations

import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness.paths import ROOT
from harness.releases import PREVIOUS

from curve_py.bench.temporary import configure
from curve_py.cli.output import Output

from bench.features.sparse_store import VOLUME, sparse_store

SECTOR, GIB = 4096, 1024**3
VOLUME_BYTES = 128 * GIB
SMALL_CACHE = '{ checksum_cache_bytes = "16MiB" }'
WRITES = 5000

pytestmark = [
    pytest.mark.skipif(os.geteuid() != 0, reason="loop devices need root"),
    pytest.mark.timeout(3600),  # the first run builds the release
]


class Writer:
    """Remembers what the volume and its snapshots must hold."""

    def __init__(self, store):
        self._store, self._random = store, random.Random(0)
        self._contents = {VOLUME: {}}

    def _offsets(self, size_bytes):
        return self._random.sample(range(0, size_bytes, SECTOR), WRITES)

    def write(self, size_bytes):
        new = {offset: self._random.randbytes(SECTOR) for offset in self._offsets(size_bytes)}
        with self._store.cluster.volumes().open(VOLUME) as volume, ThreadPoolExecutor(16) as pool:
            list(pool.map(volume.write, new, new.values()))
        self._contents[VOLUME] |= new

    def snapshot(self):
        name = f"{VOLUME}@{len(self._contents)}"
        self._store.cluster.snapshots().create(name)
        self._contents[name] = dict(self._contents[VOLUME])

    def verify(self):
        """Also reads the neighbours, whose checksums a wrong merge would spoil."""
        written = self._contents[VOLUME]
        offsets = [*written, *(offset ^ SECTOR for offset in written), *self._offsets(VOLUME_BYTES)]
        for name, content in self._contents.items():
            with self._store.cluster.volumes().open(name) as volume, ThreadPoolExecutor(16) as pool:
                found = pool.map(volume.read, offsets, [SECTOR] * len(offsets))
                for offset, data in zip(offsets, found, strict=True):
                    assert data == content.get(offset, bytes(SECTOR)), (name, offset)
        for metric in ("damaged_reads_total", "pages_lost", "syncs_started_total"):
            assert self._store.system.metrics(metric) == [0, 0], metric

    def write_and_crash(self):
        """Leaves deltas, packed blocks and unflushed writes."""
        system = self._store.system
        self.write(VOLUME_BYTES)
        self.snapshot()
        system.wait_drained()
        used_bytes = self._store.metric("used_bytes")
        self.write(GIB)
        system.wait_drained()
        assert self._store.metric("used_bytes") - used_bytes < 4 * WRITES * SECTOR
        self.write(VOLUME_BYTES)
        assert all(system.metrics("delta_log_bytes"))
        assert all(system.metrics("wal_undrained_bytes"))
        self._store.kill()


def start(store, programs=None):
    """Starts the chunkservers of the release in `programs`, or those of this version."""
    local = store.system.local
    for each in local.directory.load().chunkservers:
        file = local.directory.config_file(each.name)
        configure(file, {"options": "{}" if programs else SMALL_CACHE})
        if programs:
            command = ["env", "-u", "PYTHONPATH", f"{programs}/curve-chunkserver"]
            local.processes.start(each.name, [*command, "--config", str(file)])
    store.start()


def test_a_crashed_store_opens_in_both_directions():
    programs = subprocess.check_output([ROOT / "tools/build-release", PREVIOUS], text=True).strip()
    with sparse_store(Output(True), VOLUME_BYTES, replicas=2, options=SMALL_CACHE) as store:
        store.inflate()
        writer = Writer(store)
        writer.write_and_crash()
        start(store, programs)
        writer.verify()
        writer.write_and_crash()
        start(store)
        writer.verify()
        assert all(store.system.metrics("checksum_misses_total"))
