"""Mixed I/O on the busy volumes: alone, and during a backup, a move and a rebuild. May block.

One reader and one writer spread their requests over all devices, so fio costs the same for one
volume and for many. Each disturbance leaves the cluster whole and as full as before.
"""

from __future__ import annotations

import os
import signal
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

from curve_py.base import clock
from curve_py.bench import fio
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.paths import plain_fio
from curve_py.bench.suites import Job
from curve_py.bench.temporary import readdress
from curve_py.errors import CurveTimeoutError
from curve_py.local.cluster import DEFAULT_POOL

from bench.features.rebuild import is_whole
from bench.features.targets import Figure, Target
from bench.features.tls import APART_HOST
from bench.features.year.clusters import SECOND_POOL, Subject
from bench.features.year.volumes import BALLAST, WRITTEN_PERCENT, volume_name

GOAL = 0.9
_WRITE_SHARE = 0.3
_WARM_SECONDS = 2.0
_REBUILD_SECONDS_MAX = 600.0
_POLL_SECONDS = 0.5

Runs = list[dict[str, float]]  # fio's measures
GoesOn = Callable[[], bool]


@dataclass(frozen=True, slots=True)
class Load:
    """4 KiB random I/O, with 70 % of the depth for reads and the rest for writes."""

    size_bytes: int  # of all devices together
    depth: int
    runs: int
    seconds: float

    def measure(self, subject: Subject, goes_on: GoesOn = lambda: True) -> Runs:
        """No further run begins once the disturbance has ended."""
        done = [self.run(subject, self.seconds)]
        while len(done) < self.runs and goes_on():
            done.append(self.run(subject, self.seconds))
        return done

    def run(self, subject: Subject, seconds: float) -> dict[str, float]:
        target = ["ioengine=io_uring", "direct=1", "allow_file_create=0"]
        target += [f"filename={device}" for device in subject.devices]
        write_depth = max(1, round(_WRITE_SHARE * self.depth))
        # fio divides a job's size among its devices, and uses the beginning of each.
        written_bytes = self.size_bytes * WRITTEN_PERCENT // 100
        writer = [*target, "rw=randwrite", f"iodepth={write_depth}", f"size={written_bytes}"]
        reader = [*target, "rw=randread", f"iodepth={self.depth - write_depth}"]
        options = {"bs": "4k", "file_service_type": "random", "norandommap": "1", "randrepeat": "0"}
        program, job = fio.Fio(plain_fio(), [reader, writer]), Job("mixed", options=options)
        return fio.run(program, job, self.size_bytes, seconds, subject.system.directory).measures


def measure_alone(subject: Subject, load: Load) -> Runs:
    load.run(subject, _WARM_SECONDS)
    return load.measure(subject)


def measure_aged(observer: Observer, subject: Subject, load: Load) -> dict[str, Runs]:
    observer.note("I/O alone")
    found = {"alone": measure_alone(subject, load)}
    for name, disturbance in (("backup", _backups), ("move", _moves), ("rebuild", _rebuild)):
        observer.note(f"I/O during a {name}")
        with disturbance(subject) as goes_on:
            found[name] = load.measure(subject, goes_on)
    return found


def figures(aged: dict[str, Runs], fresh: Runs) -> list[Figure]:
    def of(runs: Runs, measure: str) -> list[float]:
        return [run[measure] for run in runs]

    found = []
    for name, runs in aged.items():
        when = name if name == "alone" else f"during a {name}"
        rate = Target(f"{name}_rate", f"rate {when}", must=GOAL, at_most=False)
        p99 = Target(f"{name}_p99", f"p99 {when}", must=round(1 / GOAL, 2))
        found.append(rate.compare("IOPS", of(runs, "iops"), of(fresh, "iops")))
        found.append(p99.compare("us", of(runs, "p99_us"), of(fresh, "p99_us")))
    return found


@contextmanager
def _backups(subject: Subject) -> Iterator[GoesOn]:
    def back_up() -> None:
        with tempfile.TemporaryDirectory(prefix="curve-bench-") as repository:
            backups = subject.cluster.backups()
            task = backups.create(f"{BALLAST}@full", f"file://{repository}", full=True)
            subject.cluster.transfers().wait(task.task_id)

    with _repeated(back_up) as goes_on:
        yield goes_on


@contextmanager
def _moves(subject: Subject) -> Iterator[GoesOn]:
    """A busy volume goes back and forth with its snapshots."""
    volumes, name = subject.cluster.volumes(), volume_name(0)

    def move() -> None:
        is_at_home = volumes.get(name).pool == DEFAULT_POOL
        volumes.move(name, SECOND_POOL if is_at_home else DEFAULT_POOL)

    with _repeated(move) as goes_on:
        yield goes_on


@contextmanager
def _repeated(transfer: Callable[[], None]) -> Iterator[GoesOn]:
    """The data is small, so one transfer would not last as long as the runs."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.is_set():
            transfer()

    with ThreadPoolExecutor(1) as thread:
        repeating = thread.submit(repeat)
        try:
            time.sleep(_WARM_SECONDS)  # A worker has to start.
            yield lambda: not repeating.done()
        finally:
            stop.set()
        repeating.result()


@contextmanager
def _rebuild(subject: Subject) -> Iterator[GoesOn]:
    """An empty chunkserver replaces a killed one, because the others have no space for its data."""
    cluster, local = subject.cluster, subject.system.local
    servers = local.directory.load().chunkservers
    victim = servers[0]
    lost = next(each for each in cluster.chunkservers() if each.data_address == victim.data_address)
    local.describe(None, len(servers) + 1, None)
    readdress(local, lambda _: APART_HOST)
    description = local.directory.load()
    local.start_missing(description)
    local.wait_ready(description, lambda *_: None)
    if (pid := local.processes.pid(victim.name)) is not None:
        os.kill(pid, signal.SIGKILL)

    def is_lost_and_rebuilding() -> bool:
        status = cluster.status()
        is_gone = any(
            c.store_id == lost.store_id and c.state == "gone" for c in status.chunkservers
        )
        return is_gone and status.recovery.running > 0

    _until(is_lost_and_rebuilding, "no replica is rebuilt")
    yield lambda: not is_whole(cluster, lost.store_id)
    _until(lambda: is_whole(cluster, lost.store_id), "there is no full replication again")
    cluster.remove_chunkserver(lost.store_id, lost=True)
    local.forget(victim.data_address)
    wait_caught_up(cluster.client)


def _until(condition: Callable[[], bool], otherwise: str) -> None:
    if not clock.poll(condition, _REBUILD_SECONDS_MAX, _POLL_SECONDS):
        raise CurveTimeoutError(f"After {_REBUILD_SECONDS_MAX:g} s {otherwise}.")
