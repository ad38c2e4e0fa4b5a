"""How exactly I/O limits hold, what they cost, and what they do for a neighbour. May block.

The runs of a comparison alternate, so that both sides see the same host.
docs/reference/benchmarks.md defines the figures.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict

from curve_py.bench import fio
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import CurveTimeoutError
from curve_py.records.qos import BANDWIDTH_MAX, IOPS_MAX, NO_LIMITS, QosLimits

from bench.features.targets import Figure, Target

_MIB = 1024**2
_VOLUME_BYTES = 128 * _MIB
_STORE_BYTES = 1024 * _MIB
_IOPS = QosLimits(iops=1000)
_BANDWIDTH = QosLimits(bandwidth=20 * _MIB)
_OUT_OF_REACH = QosLimits(iops=IOPS_MAX, bandwidth=BANDWIDTH_MAX)
_TOLERANCE_PERCENT = 5
_NOISE_SPARE_SECONDS = 300.0  # the noise is stopped as soon as the quiet run has ended
_POLL_SECONDS = 0.05

# The ramp uses up the credit that a volume has gained since it was attached.
_DEEP = {"iodepth": "32", "ramp_time": "250ms"}
_WRITES = Job("writes", options={"rw": "randwrite", "bs": "4k", **_DEEP})
_READS = Job("reads", options={"rw": "randread", "bs": "4k", **_DEEP})
_STREAM = Job("stream", options={"rw": "read", "bs": "64k", **_DEEP, "iodepth": "4"})
_NOISE = Job("noise", options={"rw": "randwrite", "bs": "64k", "iodepth": "64"})
_QUIET = Job("quiet", options={"rw": "randwrite", "bs": "4k", "iodepth": "1"})


def measure(observer: Observer, path: IoPath, runs: int, seconds: float) -> list[Figure]:
    """Returns the figures, from a cluster of its own. Raises CurveError."""
    with (
        temporary_cluster(observer, 3, _STORE_BYTES) as local,
        Cluster.connect(local.directory.path) as cluster,
        ExitStack() as paths,
    ):
        wait_caught_up(cluster.client)
        system = CurveSystem(local, path)
        loads = _Loads(cluster, system, seconds)
        loads.prepare(paths)
        system.wait_drained()
        observer.note("rates under a limit")
        bandwidth = [loads.run(_STREAM, _BANDWIDTH)["mib_per_second"] for _ in range(runs)]
        iops = [loads.run(_WRITES, _IOPS)["iops"] for _ in range(runs)]
        system.wait_drained()
        observer.note("the cost of a limit that is not reached")
        unlimited, unreached = [], []
        for _ in range(runs):
            unlimited.append(loads.run(_READS)["iops"])
            unreached.append(loads.run(_READS, _OUT_OF_REACH)["iops"])
        observer.note("a quiet volume beside a noisy one")
        alone, limited, noisy = [], [], []
        for _ in range(runs):
            alone.append(loads.run(_QUIET)["p99_us"])
            with loads.noise(_BANDWIDTH):
                limited.append(loads.run(_QUIET)["p99_us"])
                loads.limit("noisy", NO_LIMITS)
                noisy.append(loads.run(_QUIET)["p99_us"])
        observer.note("a noisy volume beside a quiet one")
        unshared, shared = [], []
        for _ in range(runs):
            unshared.append(loads.run(_NOISE)["mib_per_second"])
            with loads.noise(NO_LIMITS, _QUIET):
                shared.append(loads.run(_NOISE)["mib_per_second"])
    writes = Target("iops", "4k writes / their limit", "% off", _TOLERANCE_PERCENT)
    reads = Target("bandwidth", "64k reads / their limit", "% off", _TOLERANCE_PERCENT)
    return [
        writes.compare("IOPS", iops, _IOPS.iops),
        reads.compare("MiB/s", bandwidth, _BANDWIDTH.bandwidth / _MIB),
        Target("cost", "4k reads, limit out of reach / none").compare("IOPS", unreached, unlimited),
        Target("noisy", "p99 beside unlimited noise / alone").compare("us", noisy, alone),
        Target("limited", "p99 beside limited noise / alone").compare("us", limited, alone),
        Target("yield", "noise beside a quiet volume / alone").compare("MiB/s", shared, unshared),
    ]


class _Loads:
    """fio on the volumes `measured` and `noisy`, which are on the same three stores."""

    def __init__(self, cluster: Cluster, system: CurveSystem, seconds: float) -> None:
        self._volumes, self._system, self._seconds = cluster.volumes(), system, seconds
        self._reached: dict[str, fio.Fio] = {}

    def prepare(self, paths: ExitStack) -> None:
        """Creates and fills the volumes. Their exports or devices last as long as `paths`."""
        for name in ("measured", "noisy"):
            self._volumes.create(name, _VOLUME_BYTES)
            reached = self._reached[name] = paths.enter_context(self._system.reach([name], ""))
            fio.run(reached, fio.fill_job(), _VOLUME_BYTES, 0, self._system.directory)

    def limit(self, name: str, limits: QosLimits) -> None:
        self._volumes.set_qos(name, **asdict(limits))

    def run(self, job: Job, limits: QosLimits = NO_LIMITS) -> dict[str, float]:
        self.limit("measured", limits)
        reached = self._reached["measured"]
        done = fio.run(reached, job, _VOLUME_BYTES, self._seconds, self._system.directory)
        return done.measures

    @contextmanager
    def noise(self, limits: QosLimits, job: Job = _NOISE) -> Iterator[None]:
        self.limit("noisy", limits)
        directory = self._system.directory / "noise"
        directory.mkdir(exist_ok=True)
        seconds = 2 * self._seconds + _NOISE_SPARE_SECONDS
        reached = self._reached["noisy"]
        with fio.running(reached, job, _VOLUME_BYTES, seconds, directory) as goes_on:
            while goes_on() and not self._volumes.get("noisy").attachments:
                time.sleep(_POLL_SECONDS)
            yield
            if not goes_on():
                raise CurveTimeoutError(
                    "The noisy load ended before the quiet one.", "Run it again on an idle host."
                )
        self._system.wait_drained()
