"""What TLS on data connections costs. May block.

Two strict clusters differ only in data TLS. Their runs alternate, so that both see the same host.
docs/reference/benchmarks.md defines the figures.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from curve_py.access.steps import new_keyring
from curve_py.bench import fio
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import readdress, temporary_cluster
from curve_py.client import Cluster
from curve_py.local.cluster import LocalCluster

from bench.features.targets import Figure, Target

RATIO_MIN = 0.4  # for small requests
APART_HOST = "127.0.0.2"
_VOLUME_BYTES = 128 * 1024**2
_STORE_BYTES = 1024**3
_SMALL = {"bs": "4k", "iodepth": "32"}
_LARGE = {"bs": "1m", "iodepth": "4"}
_LOADS = (
    ("writes", "4k writes, depth 32", "randwrite", _SMALL),
    ("reads", "4k reads, depth 32", "randread", _SMALL),
    ("large_writes", "1M writes, depth 4", "write", _LARGE),
    ("large_reads", "1M reads, depth 4", "read", _LARGE),
)


def measure(observer: Observer, path: IoPath, runs: int, seconds: float) -> list[Figure]:
    """Returns the rates with TLS, and the plain ones as their baselines. Raises CurveError."""
    figures = []
    with (
        _filled_volume(observer, path, seconds, data_tls=False) as run_plain,
        _filled_volume(observer, path, seconds, data_tls=True) as run_tls,
    ):
        for name, title, pattern, shape in _LOADS:
            observer.note(title)
            job = Job(name, options={"rw": pattern, **shape})
            key, unit = ("iops", "IOPS") if shape is _SMALL else ("mib_per_second", "MiB/s")
            pairs = [(run_plain(job)[key], run_tls(job)[key]) for _ in range(runs)]
            plain, tls = zip(*pairs, strict=True)
            target = Target(name, title, must=RATIO_MIN if shape is _SMALL else None, at_most=False)
            figures.append(target.compare(unit, tls, plain))
    return figures


@contextmanager
def _filled_volume(
    observer: Observer, path: IoPath, seconds: float, *, data_tls: bool
) -> Iterator[Callable[[Job], dict[str, float]]]:
    """Yields a function that runs a job on a volume of a new cluster."""
    keyring = new_keyring(data_tls=data_tls)
    with temporary_cluster(observer, 3, _STORE_BYTES, keyring=keyring, place=place_apart) as local:
        with Cluster.connect(local.directory.path) as cluster:
            wait_caught_up(cluster.client)
            cluster.volumes().create("measured", _VOLUME_BYTES)
        system = CurveSystem(local, path)
        with system.reach(["measured"], "") as reached:

            def run(job: Job, seconds: float = seconds) -> dict[str, float]:
                done = fio.run(reached, job, _VOLUME_BYTES, seconds, system.directory)
                system.wait_drained()  # else its flush would slow the other cluster's run
                return done.measures

            run(fio.fill_job(), 0)
            yield run


def place_apart(local: LocalCluster) -> None:
    """Makes all connections count as leaving the host, because they come from 127.0.0.1."""
    readdress(local, lambda _: APART_HOST)
