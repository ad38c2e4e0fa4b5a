"""pgbench with more data than memory, on ext4 on a device in one of three zones. May block.

PostgreSQL gets small buffers, and a thread keeps its data out of the page cache. Unlike a memory
cgroup, that works in any container and leaves nothing behind. Each run proves by the device's
counters that the transactions did read from it.
"""

from __future__ import annotations

import contextlib
import os
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path

from curve_py.bench.file_system import mounted_ext4
from curve_py.bench.network import Network
from curve_py.bench.observer import Observer
from curve_py.bench.pgbench import CLIENTS, Database, find_programs
from curve_py.bench.suites import IoPath
from curve_py.bench.systems import CurveSystem
from curve_py.errors import UnsupportedError

from bench.features.locality.runs import Runs
from bench.features.locality.zones import HOME, MIB, three_zones
from bench.features.targets import Figure, Target

_TITLE = f"pgbench, {CLIENTS} clients, more data than memory"
_TARGET = Target("pgbench", _TITLE, must=0.8, at_most=False)
_VOLUME_BYTES = 1024 * MIB
_SETTINGS = ("--shared_buffers=16MB", "--max_wal_size=512MB")
_EVICTION_SECONDS = 0.1
_WARM_SECONDS = 2
_READS_PER_TRANSACTION_MIN = 0.5


def measure_pgbench(observer: Observer, network: Network, runs: Runs) -> Figure:
    programs, seconds = find_programs(), round(2 * runs.seconds)
    with three_zones(observer, network) as zones, contextlib.ExitStack() as stack:
        system = CurveSystem(zones.local, IoPath.DEVICE)
        on, off = volumes = zones.create_far_pair(_VOLUME_BYTES)
        with zones.inside(HOME):
            reached = stack.enter_context(system.reach(volumes, ""))
        devices, databases = dict(zip(volumes, reached.devices, strict=True)), {}
        for volume in (off, on):
            mount = stack.enter_context(mounted_ext4(devices[volume], system.directory))
            database = Database(programs, mount, tempfile.mkdtemp(dir=system.directory))
            databases[volume] = stack.enter_context(database.serving(*_SETTINGS))

        def rate(volume: str, length: int) -> float:
            return _uncached_rate(databases[volume], devices[volume], length)

        def run(is_on: bool) -> float:
            if is_on:
                zones.attract_leader(on, lambda: rate(on, _WARM_SECONDS))
                return rate(on, seconds)
            with zones.staying_far(off):
                return rate(off, seconds)

        for volume in (off, on):
            rate(volume, _WARM_SECONDS)
        return _TARGET.compare("tps", *runs.alternate(run))


def _uncached_rate(database: Database, device: str, seconds: int) -> float:
    with _evicting(database.account_files()):
        before = _read_count(device)
        rate = database.measure(seconds)["tps"]
        reads = _read_count(device) - before
    if reads < _READS_PER_TRANSACTION_MIN * rate * seconds:
        raise UnsupportedError(
            f"{rate * seconds:.0f} transactions read only {reads} times from {device}, so this "
            "machine kept their data in memory.",
            "Name the other rows, and leave out pgbench.",
        )
    return rate


def _read_count(device: str) -> int:
    number = os.stat(device).st_rdev
    counters = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/stat")
    return int(counters.read_text().split()[0])


@contextlib.contextmanager
def _evicting(paths: Sequence[Path]) -> Iterator[None]:
    """Each pass drops the files' clean pages, and starts to write the dirty ones."""
    stop = threading.Event()

    def evict() -> None:
        for path in paths:
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def repeat() -> None:
        while not stop.wait(_EVICTION_SECONDS):
            evict()

    evict()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
