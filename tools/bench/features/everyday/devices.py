"""Creates the rows' clusters, and block devices that stay attached for all runs. May block."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from curve_py.access.keyring import Keyring
from curve_py.bench import fio
from curve_py.bench.failover import wait_preferred_leaders
from curve_py.bench.release import use_release
from curve_py.bench.space import CHUNKSERVERS
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.local.cluster import LocalCluster

from bench.features.everyday.rounds import Measures, Options

STORE_BYTES = 1024**3  # enough for a small volume
LARGE_READS = Job("read", options={"rw": "read", "bs": "1M", "iodepth": "16"})
_LEADER_SECONDS = 30.0


def random_job(pattern: str, depth: int, **more: str) -> Job:
    """Returns a job of 4 KiB requests that takes other offsets in each run."""
    shape = {"rw": pattern, "bs": "4k", "iodepth": str(depth), "randrepeat": "0"}
    return Job(pattern, options=shape | {"norandommap": "1"} | more)


@dataclass(frozen=True, slots=True)
class Device:
    """An attached volume, or a file on it."""

    system: CurveSystem
    volume: str
    reached: fio.Fio
    size_bytes: int

    @property
    def node(self) -> str:
        return self.reached.devices[0]

    def run(self, job: Job, seconds: float = 0) -> fio.FioResult:
        """Runs the job, without `seconds` until its size is done. It leaves the WALs unflushed."""
        return fio.run(self.reached, job, self.size_bytes, seconds, self.system.directory)

    def measure(self, job: Job, seconds: float = 0) -> Measures:
        """Runs the job, and waits for its flush, which would otherwise slow the next run."""
        measures = self.run(job, seconds).measures
        if job.writes:
            self.system.wait_drained()
        return measures


Pair = tuple[Device, Device]  # the measured side and its baseline


@contextlib.contextmanager
def new_system(
    options: Options,
    store_bytes: int,
    *,
    release: Path | None = None,
    place: Callable[[LocalCluster], None] | None = None,
    keyring: Keyring | None = None,
    parent: Path | None = None,
    preallocation: str = "falloc",
    wal_devices: Sequence[Path] = (),
) -> Iterator[CurveSystem]:
    """Runs a cluster of this version or of `release`. The rest is as for `temporary_cluster`."""
    system: CurveSystem | None = None

    def prepare(local: LocalCluster) -> None:
        nonlocal system
        if place:
            place(local)
        if release:
            system = use_release(release, local, IoPath.DEVICE)

    with temporary_cluster(
        options.observer,
        CHUNKSERVERS,
        store_bytes,
        place=prepare,
        keyring=keyring,
        parent=parent,
        preallocation=preallocation,
        wal_devices=wal_devices,
    ) as local:
        yield system or CurveSystem(local, IoPath.DEVICE)


@contextlib.contextmanager
def new_device(system: CurveSystem, size_bytes: int, *, filled: bool = True) -> Iterator[Device]:
    """Creates a volume and attaches it, once its leader has no reason to move."""
    with system.volumes(1, size_bytes) as names, system.reach(names, "") as reached:
        with Cluster.connect(system.directory) as cluster:
            volume_id = cluster.volumes().get(names[0]).volume_id
            wait_preferred_leaders(cluster.client, _LEADER_SECONDS, volume_id)
        device = Device(system, names[0], reached, size_bytes)
        if filled:
            device.measure(fio.fill_job())
        yield device


@contextlib.contextmanager
def beside_release(
    options: Options, size_bytes: int, place: Callable[[LocalCluster], None] | None = None
) -> Iterator[Pair]:
    """Yields a filled device of this version, and one of the release."""
    store_bytes = max(2 * size_bytes, STORE_BYTES)
    with (
        new_system(options, store_bytes, place=place) as ours,
        new_system(options, store_bytes, place=place, release=options.release) as theirs,
        new_device(ours, size_bytes) as measured,
        new_device(theirs, size_bytes) as baseline,
    ):
        yield measured, baseline


def sysfs_directory(node: str | Path) -> Path:
    """Returns the directory of a block device in sysfs."""
    return Path("/sys/block", Path(node).resolve().name)
