"""A chunkserver with much data is killed and started: how long until it serves. May block.

One chunkserver and pools of one replica: nobody else can answer, so what is measured is its own
start, and 20 GiB fit on a small machine. It is killed amid random writes, once they have filled
the log, which the store is told to drain slowly: else it keeps half of it free. Serving means that
a read that waits is answered.
"""

from __future__ import annotations

import os
import signal
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from curve_py.bench import fio
from curve_py.bench.measure import Settings
from curve_py.bench.observer import Observer
from curve_py.bench.report import Sample
from curve_py.bench.suites import Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import AttachMode, Cluster, Volume
from curve_py.errors import CurveError, CurveTimeoutError, UnavailableError

_GIB = 1024**3
_MAPPED_BYTES = 20 * _GIB
_WRITE_SECONDS = 180.0
_LOOK_SECONDS = 0.1
_FULL_PERCENT = 85.0  # writers are held back before it is all used
_SLOW_DRAINING = "{ background_blocks_max = 1 }"
_BOUND_SECONDS = 120.0
_WRITES = Job("random", options={"rw": "randwrite", "bs": "4k", "iodepth": "64"})


def run(observer: Observer, settings: Settings) -> list[Sample]:
    """Raises CurveError."""
    size = settings.volume_bytes or _MAPPED_BYTES
    seconds = settings.seconds or _WRITE_SECONDS
    with (
        temporary_cluster(observer, 1, size * 5 // 4, options=_SLOW_DRAINING) as local,
        tempfile.TemporaryDirectory(prefix="curve-bench-work-") as work,
    ):
        system = CurveSystem(local, settings.path)
        with system.volumes(1, size) as [name]:
            observer.note(f"restart: filling {size / _GIB:.0f} GiB")
            with system.reach([name], "") as reached:
                fio.run(reached, fio.fill_job(), size, 0, Path(work))
            samples = []
            for _ in range(settings.runs or 1):
                with (
                    Cluster.connect(system.directory) as cluster,
                    cluster.volumes().open(name, AttachMode.SHARED) as volume,
                    system.reach([name], "", shared=True) as shared,
                    fio.running(shared, _WRITES, size, seconds, Path(work)) as writes_go_on,
                ):
                    volume.read(0, 4096)
                    log = _wait_until_full(system, writes_go_on)
                    serving = {"serving_seconds": _restart(system, volume)}
                samples.append(Sample(serving | log | {"mapped_bytes": float(size)}))
    return samples


def _wait_until_full(system: CurveSystem, writes_go_on: Callable[[], bool]) -> dict[str, float]:
    """Waits until the WAL is full or the writes have ended, and returns the WAL's figures. The WAL
    is full only near the end of a flush cycle.
    """
    capacity = sum(system.metrics("wal_capacity_bytes"))
    while True:
        used = sum(system.metrics("wal_used_bytes"))
        percent = 100 * used / capacity
        if percent >= _FULL_PERCENT or not writes_go_on():
            return {"wal_used_bytes": used, "wal_used_percent": percent}
        time.sleep(_LOOK_SECONDS)


def _restart(system: CurveSystem, volume: Volume) -> float:
    """Kills and starts the only chunkserver; seconds until a read is answered."""
    local = system.local
    description = local.directory.load()
    pid = local.processes.pid(description.chunkservers[0].name)
    if pid is None:
        raise UnavailableError("The chunkserver does not run.")
    os.kill(pid, signal.SIGKILL)
    while local.processes.pid(description.chunkservers[0].name) is not None:
        time.sleep(0.01)
    answered: list[float] = []

    def read() -> None:
        try:
            volume.read(0, 4096)
            answered.append(time.monotonic())
        except CurveError:
            return

    reader = threading.Thread(target=read, daemon=True)
    reader.start()
    time.sleep(0.2)
    begin = time.monotonic()
    local.start_missing(description)
    reader.join(_BOUND_SECONDS)
    if not answered:
        raise CurveTimeoutError(f"It did not serve within {_BOUND_SECONDS:g} s.")
    return answered[0] - begin
