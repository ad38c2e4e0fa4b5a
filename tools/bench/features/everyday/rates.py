"""Runs fio or pgbench on a device of this version and on one of a release. May block."""

from __future__ import annotations

import contextlib
import os
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from curve_py.base.types import log_bytes
from curve_py.bench import pgbench
from curve_py.bench.file_system import filled_file, mounted_ext4
from curve_py.bench.host import process_cpu_seconds
from curve_py.bench.suites import load_suite, suite_directory

from bench.features.everyday.devices import LARGE_READS, Device, Pair, random_job
from bench.features.everyday.rounds import UNCHANGED, Measures, Options, alternate, at_least
from bench.features.targets import Figure, Target

_SUSTAINED_FACTOR = 4  # A run of sustained writes has to span several flush cycles.
_PGBENCH_FACTOR = 2


def large_reads(options: Options, pair: Pair) -> Iterator[Figure]:
    target = at_least("large_reads", "1M reads", 1.15, 1.4)
    run = partial(Device.measure, job=LARGE_READS, seconds=options.seconds)
    yield alternate(options, target.title, pair, run).ratio(target, "mib_per_second", "MiB/s")


def sustained_writes(options: Options, pair: Pair) -> Iterator[Figure]:
    rate = at_least("sustained", "sustained 4k writes", 1.05, 1.3)
    cost = Target("sustained_cpu", f"{rate.title}: the stores' CPU time", must=0.85, goal=0.7)
    run = partial(write_during_flush, seconds=_SUSTAINED_FACTOR * options.seconds)
    rounds = alternate(options, rate.title, pair, run)
    yield rounds.ratio(rate, "iops", "IOPS")
    yield rounds.ratio(cost, "store_cpu_us", "us")


def write_during_flush(device: Device, seconds: float) -> Measures:
    """Half a WAL of writes comes first, so that the flush runs when the measurement begins."""
    system = device.system
    wal_bytes = log_bytes(system.local.directory.load().chunkservers[0].store_bytes)
    stores = system.processes()["chunkserver"]
    device.run(random_job("randwrite", 32, io_size=str(wal_bytes // 2)))
    before = sum(map(process_cpu_seconds, stores))
    done = device.run(random_job("randwrite", 32), seconds)
    spent = sum(map(process_cpu_seconds, stores)) - before
    system.wait_drained()
    return done.measures | {"store_cpu_us": 1e6 * spent / done.ios}


def headline(options: Options, pair: Pair) -> Iterator[Figure]:
    """Runs the jobs of the suite `device`."""
    yield from _suite(options, pair, "device")


def files(options: Options, pair: Pair) -> Iterator[Figure]:
    """Runs the jobs of the suite `ext4`."""
    with _file_on_ext4(pair[0]) as measured, _file_on_ext4(pair[1]) as baseline:
        yield from _suite(options, (measured, baseline), "ext4")


def _suite(options: Options, pair: Pair, name: str) -> Iterator[Figure]:
    for job in load_suite(suite_directory(), name).jobs:
        run = partial(Device.measure, job=job, seconds=options.seconds)
        rounds = alternate(options, job.title, pair, run)
        yield rounds.ratio(at_least(job.name, job.title, *UNCHANGED), "iops", "IOPS")
        if "fsync" not in job.options:  # fio's percentiles leave out the fsync.
            tail = at_least(f"{job.name}-p99", f"{job.title}: p99", *UNCHANGED)
            yield rounds.ratio(tail, "p99_us", "us", inverse=True)


@contextlib.contextmanager
def _file_on_ext4(device: Device) -> Iterator[Device]:
    work, size_bytes = device.system.directory, device.size_bytes // 8
    with mounted_ext4(device.node, work) as mount:
        file = filled_file(mount, size_bytes, work)
        device.system.wait_drained()
        yield replace(device, reached=file, size_bytes=size_bytes)


def transactions(options: Options, pair: Pair) -> Iterator[Figure]:
    target = at_least("pgbench", f"pgbench, {pgbench.CLIENTS} clients", *UNCHANGED)
    programs = pgbench.find_programs()

    def run(side: tuple[Device, pgbench.Database]) -> Measures:
        device, database = side
        measures = database.measure(round(_PGBENCH_FACTOR * options.seconds))
        os.sync()
        device.system.wait_drained()
        return measures

    with contextlib.ExitStack() as stack:
        sides = []
        for device in pair:
            work = device.system.directory
            mount = stack.enter_context(mounted_ext4(device.node, work))
            database = pgbench.Database(programs, mount, tempfile.mkdtemp(dir=work))
            sides.append((device, stack.enter_context(database.serving())))
            run(sides[-1])  # warms the server's cache
        rounds = alternate(options, target.title, (sides[0], sides[1]), run)
    yield rounds.ratio(target, "tps", "tps")
