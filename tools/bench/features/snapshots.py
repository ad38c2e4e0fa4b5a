"""What snapshots and clones cost, each figure beside a volume without snapshots. May block.

The runs on the two volumes alternate, so that both see the same host. docs/reference/benchmarks.md
defines the figures.
"""

from __future__ import annotations

import os
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial

from curve_py.base.types import BLOCK_BYTES, CHUNK_BYTES, SECTOR_BYTES
from curve_py.bench import fio
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.load import Ledger, Writer, block
from curve_py.bench.observer import Observer
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster, Volume
from curve_py.errors import CorruptError

from bench.features.targets import Figure, Target

LAYERS = 32
VOLUME_BYTES_MIN = LAYERS * BLOCK_BYTES
_SHORT_RUNS = 4  # pauses and clones take so little time that each run has several of them
_PAUSE_STRIPES = 8  # so that a snapshot has to hold several leaders
_SETTLE_SECONDS = 0.1  # of writes before and after each snapshot
_CLONE_SIZES = (1024**3, 64 * 1024**4)  # the larger volume reaches every copyset
_FILL_THREADS = 8
_SPARE_BYTES = 512 * 1024**2

PAUSE = Target("pause", "longest write during a snapshot, beyond the usual", "ms", 1000)
CLONE = Target("clone", "clone, until usable", "ms", 5000)
WRITES = Target("writes", "4k writes right after a snapshot", "x", 0.3, at_most=False)
READS = Target("reads", f"4k reads through {LAYERS} layers", "x", 0.3, at_most=False)

Pairs = list[tuple[float, float]]  # for each run: with snapshots, and without


def figure(target: Target, pairs: Pairs) -> Figure:
    """The medians of the runs and their verdict."""
    measured, baseline = (statistics.median(side) for side in zip(*pairs, strict=True))
    if target is PAUSE:
        value = max(0.0, measured - baseline)
    else:
        value = measured if target is CLONE else measured / baseline
    runs = [{"measured": first, "baseline": second} for first, second in pairs]
    return target.judge(value, measured=measured, baseline=baseline, runs=runs)


def measure(
    observer: Observer, path: IoPath, volume_bytes: int, runs: int, seconds: float
) -> list[Figure]:
    """Returns the four figures, from a cluster of its own. Raises CurveError."""
    # Two filled volumes, and each run of writes may give one of them a whole new layer.
    store_bytes = (2 + runs) * volume_bytes * 5 // 4 + _SPARE_BYTES
    with (
        temporary_cluster(observer, 3, store_bytes) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        wait_caught_up(cluster.client)
        observer.note(PAUSE.title)
        pauses = _pauses(cluster, runs * _SHORT_RUNS)
        observer.note(CLONE.title)
        by_size = [figure(CLONE, _clones(cluster, n, runs * _SHORT_RUNS)) for n in _CLONE_SIZES]
        rates = _Rates(cluster, CurveSystem(local, path), volume_bytes, seconds)
        observer.note(READS.title)
        rates.fill()
        reads = [rates.reads() for _ in range(runs)]
        observer.note(WRITES.title)
        writes = [rates.writes(run) for run in range(runs)]
    slowest_clone = max(by_size, key=lambda each: each.fields["value"])
    return [figure(PAUSE, pauses), slowest_clone, figure(WRITES, writes), figure(READS, reads)]


# --- The pause ----------------------------------------------------------------------------------


def _pauses(cluster: Cluster, count: int) -> Pairs:
    """The longest write in ms while a snapshot is taken, and in as long a time without one."""
    for name in ("held", "not-held"):
        cluster.volumes().create(name, _PAUSE_STRIPES * CHUNK_BYTES, stripe_count=_PAUSE_STRIPES)
    pairs = []
    with cluster.volumes().open("held") as held, cluster.volumes().open("not-held") as plain:
        for number in range(count):
            with _writing(held) as during:
                began = time.monotonic()
                cluster.snapshots().create(f"held@{number}")
                seconds = time.monotonic() - began
            with _writing(plain) as usual:
                time.sleep(seconds)
            pairs.append((max(during), max(usual)))
    return pairs


@contextmanager
def _writing(volume: Volume) -> Iterator[list[float]]:
    """Writes at depth 1 to all stripes. Afterwards, the list has the durations in ms."""
    ledger = Ledger(range(0, volume.size, CHUNK_BYTES))
    writer = Writer(volume, ledger, seed=0)
    for slot in range(len(ledger.offsets)):
        writer.write_slot(slot)
    durations: list[float] = []
    writer.start()
    try:
        time.sleep(_SETTLE_SECONDS)
        begin_ns = time.monotonic_ns()
        yield durations
        time.sleep(_SETTLE_SECONDS)
    finally:
        writer.end()
    if writer.error is not None:
        raise writer.error
    ledger.check_all(volume)
    if ledger.stale:
        raise CorruptError(f"In volume '{volume.name}', {ledger.stale[0]}.")
    durations += [ns / 1e6 for ns in writer.latencies.between(begin_ns, time.monotonic_ns())] or [0]


# --- Clones -------------------------------------------------------------------------------------


def _clones(cluster: Cluster, size_bytes: int, count: int) -> Pairs:
    """The ms until a clone has served a read and a write, and the same for a new volume."""
    volumes, source = cluster.volumes(), f"image-{size_bytes}"
    content = block(0, 1)
    volumes.create(source, size_bytes)
    with volumes.open(source) as volume:
        volume.write(size_bytes - SECTOR_BYTES, content)
    cluster.snapshots().create(f"{source}@base")

    def until_usable(name: str, began: float, expected: bytes) -> float:
        with volumes.open(name) as volume:
            if volume.read(size_bytes - SECTOR_BYTES, SECTOR_BYTES) != expected:
                raise CorruptError(f"Volume '{name}' does not have the content that it should.")
            volume.write(0, content)
            elapsed_ms = 1000 * (time.monotonic() - began)
        volumes.delete(name)  # many clones would make the cluster copy their snapshot
        return elapsed_ms

    pairs = []
    for number in range(count):
        began = time.monotonic()
        name = volumes.clone(f"{source}@base", f"{source}-clone-{number}").name
        cloned = until_usable(name, began, content)
        began = time.monotonic()
        name = volumes.create(f"{source}-new-{number}", size_bytes).name
        pairs.append((cloned, until_usable(name, began, bytes(SECTOR_BYTES))))
    return pairs


# --- Rates --------------------------------------------------------------------------------------


class _Rates:
    """4 KiB random I/O at depth 32 on two volumes that were filled in the same order."""

    def __init__(self, cluster: Cluster, system: CurveSystem, size_bytes: int, seconds: float):
        self._cluster, self._system = cluster, system
        self._size_bytes, self._seconds = size_bytes - size_bytes % BLOCK_BYTES, seconds

    def fill(self) -> None:
        """Each layer of the volume `layered` gets every 32nd block."""
        content = os.urandom(BLOCK_BYTES)
        for name in ("plain", "layered"):
            self._cluster.volumes().create(name, self._size_bytes)
            with self._cluster.volumes().open(name) as volume:
                for layer in range(LAYERS):
                    if layer and name == "layered":
                        self._cluster.snapshots().create(f"layered@{layer}")
                    offsets = range(layer * BLOCK_BYTES, self._size_bytes, LAYERS * BLOCK_BYTES)
                    with ThreadPoolExecutor(_FILL_THREADS) as threads:
                        list(threads.map(partial(volume.write, buffer=content), offsets))
        self._system.wait_drained()

    def reads(self) -> tuple[float, float]:
        return self._iops("layered", "randread"), self._iops("plain", "randread")

    def writes(self, run: int) -> tuple[float, float]:
        self._cluster.snapshots().create(f"layered@before-writes-{run}")
        return self._iops("layered", "randwrite"), self._iops("plain", "randwrite")

    def _iops(self, name: str, pattern: str) -> float:
        job = Job(pattern, options={"rw": pattern, "bs": "4k", "iodepth": "32"})
        with self._system.reach([name], "") as reached:
            done = fio.run(reached, job, self._size_bytes, self._seconds, self._system.directory)
        if job.writes:
            self._system.wait_drained()
        return done.measures["iops"]
