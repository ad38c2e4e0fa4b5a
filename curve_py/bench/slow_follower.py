"""A follower whose disk takes 500 ms for each write: what writers feel of it. May block.

The kernel slows the disk down for one process (control group `io`/`blkio`: two writes a second),
so the real chunkserver meets a real slow disk. Everything that is written lies in copysets that one
chunkserver leads (as in failover.py); the victim is a follower of most of them.
"""

from __future__ import annotations

import contextlib
import os
import statistics
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from curve_py.bench.failover import Plan, chunkserver_pid, wait_caught_up
from curve_py.bench.host import device_of
from curve_py.bench.load import Ledger, Writer, series
from curve_py.bench.measure import Settings
from curve_py.bench.observer import Observer
from curve_py.bench.report import Sample
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import AttachMode, Cluster
from curve_py.errors import CurveTimeoutError, UnavailableError, UnsupportedError
from curve_py.local.cluster import LocalCluster
from curve_py.rules.placement import CHUNK_BYTES

_WRITES_PER_SECOND = 2
_BEFORE_SECONDS = 20.0
_SLOW_SECONDS = 60.0
_WRITERS, _SLOTS = 4, 256
_SETTLE_SECONDS, _SETTLE_TRIES = 10.0, 12
_STORE_BYTES = 2 * 1024**3
_GROUPS = Path("/sys/fs/cgroup")


def run(observer: Observer, settings: Settings) -> list[Sample]:
    """Raises UnsupportedError where control groups cannot be made."""
    return [_once(observer, settings.seconds or _SLOW_SECONDS) for _ in range(settings.runs or 1)]


def _once(observer: Observer, seconds: float) -> Sample:
    with (
        temporary_cluster(observer, 3, _STORE_BYTES) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        created = cluster.volumes().create("slow", 64 * CHUNK_BYTES)
        wait_caught_up(cluster.client)
        with cluster.volumes().open("slow", AttachMode.SHARED) as volume:
            plan = _settled_plan(cluster, created.volume_id)
            offsets = plan.offsets(_WRITERS * _SLOTS)
            ledgers = [Ledger(offsets[number::_WRITERS]) for number in range(_WRITERS)]
            writers = [Writer(volume, ledger, n) for n, ledger in enumerate(ledgers)]
            sample = _measure(local, writers, chunkserver_pid(local, plan.follower), seconds)
            if Plan.of(cluster.client, created.volume_id) != plan:
                raise UnavailableError(
                    "Leaders have moved meanwhile, so it was not only a follower that was slow.",
                    "Run it again.",
                )
            for ledger in ledgers:
                ledger.check_all(volume)
                sample.measures["errors"] += len(ledger.stale)
    return sample


def _settled_plan(cluster: Cluster, volume_id: int) -> Plan:
    """Returns the plan once the leaders stay in place. A new cluster first moves some of them."""
    plan = Plan.of(cluster.client, volume_id)
    for _ in range(_SETTLE_TRIES):
        time.sleep(_SETTLE_SECONDS)
        before, plan = plan, Plan.of(cluster.client, volume_id)
        if before == plan:
            return plan
    raise CurveTimeoutError("Leaders do not settle.")


def _measure(local: LocalCluster, writers: Sequence[Writer], victim: int, seconds: float) -> Sample:
    directory = local.directory.path
    with slow_disk_group(directory) as slow:
        for writer in writers:
            writer.start()
        try:
            time.sleep(2.0)
            first = time.monotonic_ns()
            time.sleep(min(_BEFORE_SECONDS, seconds))
            memory, most = _memory(local), 0.0
            begin = time.monotonic_ns()
            with slow(victim):
                while time.monotonic_ns() < begin + seconds * 1e9:
                    time.sleep(0.5)
                    most = max(most, _memory(local))
                end = time.monotonic_ns()
        finally:
            for writer in writers:
                writer.end()
    before, during = _of(writers, first, begin), _of(writers, begin, end)
    return Sample(
        {
            "p99_us": _percentile(during, 99) / 1e3,
            "before_p99_us": _percentile(before, 99) / 1e3,
            "mean_us": statistics.fmean(during) / 1e3,
            "before_mean_us": statistics.fmean(before) / 1e3,
            "longest_ms": max(during) / 1e6,
            "memory_growth_mib": max(most - memory, 0.0) / 1024**2,
            "errors": float(sum(writer.error is not None for writer in writers)),
        },
        series=series([writer.latencies for writer in writers], first, end),
        events=[((begin - first) / 1e9, "slow from here")],
    )


def _of(writers: Sequence[Writer], begin_ns: int, end_ns: int) -> list[int]:
    """Durations of the writes that began in the span. Raises UnavailableError: there were none."""
    found = [d for w in writers for start, d in w.latencies.samples if begin_ns <= start < end_ns]
    if not found:
        raise UnavailableError("No write was answered in the span that is measured.")
    return found


def _percentile(values: Sequence[int], percent: float) -> float:
    ordered = sorted(values)
    return float(ordered[min(int(len(ordered) * percent / 100), len(ordered) - 1)])


def _memory(local: LocalCluster) -> float:
    """Resident bytes of the chunkserver that has most."""
    most = 0
    for chunkserver in local.directory.load().chunkservers:
        pid = local.processes.pid(chunkserver.name)
        with contextlib.suppress(OSError):
            most = max(most, int(Path(f"/proc/{pid}/statm").read_text().split()[1]))
    return float(most * os.sysconf("SC_PAGE_SIZE"))


class SlowDisk:
    """Called with a pid: a context in which the disk is slow for that process."""

    def __init__(self, group: Path, limits: Sequence[tuple[str, str, str]]) -> None:
        """Each limit is a file, and the texts that turn it on and off."""
        self._group = group
        self._limits = limits

    @contextlib.contextmanager
    def __call__(self, pid: int) -> Iterator[None]:
        try:
            for file, on, _ in self._limits:
                (self._group / file).write_text(on)
            (self._group / "cgroup.procs").write_text(str(pid))
        except OSError as error:
            raise UnsupportedError(f"The disk cannot be made slow: {error.strerror}.") from None
        try:
            yield
        finally:
            # What waits already goes on only if the limit goes too.
            for file, _, off in self._limits:
                (self._group / file).write_text(off)
            (self._group.parent / "cgroup.procs").write_text(str(pid))


@contextlib.contextmanager
def slow_disk_group(
    directory: Path, kinds: Sequence[str] = ("write",), per_second: int = _WRITES_PER_SECOND
) -> Iterator[SlowDisk]:
    """A control group that limits reads or writes of the device below `directory`. Raises
    UnsupportedError.
    """
    major, minor = device_of(directory)
    device = f"{major}:{minor}"
    first, second = _GROUPS / "blkio", _GROUPS
    try:
        if (first / "blkio.throttle.write_iops_device").exists():
            group = first / f"curve-bench-{os.getpid()}"
            files = [f"blkio.throttle.{kind}_iops_device" for kind in kinds]
            limits = [(file, f"{device} {per_second}", f"{device} 0") for file in files]
        elif "io" in (second / "cgroup.controllers").read_text().split():
            (second / "cgroup.subtree_control").write_text("+io")
            group = second / f"curve-bench-{os.getpid()}"
            keys = [f"{device} {kind[0]}iops" for kind in kinds]
            limits = [("io.max", f"{key}={per_second}", f"{key}=max") for key in keys]
        else:
            raise UnsupportedError("No control group limits disks here.")
        group.mkdir()
    except OSError as error:
        raise UnsupportedError(f"Control groups cannot be made: {error.strerror}.") from None
    try:
        yield SlowDisk(group, limits)
    finally:
        with contextlib.suppress(OSError):
            group.rmdir()
