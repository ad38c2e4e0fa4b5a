"""The rows that fio measures: latencies between zones, and rates on one host. May block."""

from __future__ import annotations

import time
from functools import partial

from curve_py.bench import fio
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.network import Network
from curve_py.bench.observer import Observer
from curve_py.bench.suites import Job, parse_suite, suite_directory
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import UnsupportedError

from bench.features.locality.runs import Runs
from bench.features.locality.zones import (
    FOLLOW_SECONDS_MAX,
    HOME,
    MIB,
    RARE_SAMPLE_SECONDS,
    STORE_BYTES,
    fill,
    three_zones,
)
from bench.features.targets import Figure, Target

_WRITE = Target("write", "4k write, client began far from its leader", must=0.9)
_READ = Target("read", "4k read, leader in another zone", must=0.7)
_ONE_HOST_JOBS = (
    *("randread-4k-1", "randread-4k-32", "read-1m-16"),
    *("randwrite-4k-1", "randwrite-4k-32", "write-1m-16"),
)
_VOLUME, _VOLUME_BYTES = "measured", 64 * MIB
_PROMPT_FLUSH = "{ checkpoint_idle_ms = 200 }"  # shortens the wait between two runs


def measure_write(observer: Observer, network: Network, runs: Runs) -> Figure:
    job = _headline_job("randwrite-4k-1")
    with three_zones(observer, network) as zones:
        system = CurveSystem(zones.local, runs.path)
        on, off = zones.create_far_pair(_VOLUME_BYTES)
        for volume in (on, off):
            fill(zones.cluster, volume)

        def run(is_on: bool) -> float:
            if not is_on:
                with zones.staying_far(off):
                    return _run(system, off, job, runs)["mean_us"]
            if zones.leader_zone(on) != HOME:
                with (
                    system.reach([on], "") as reached,
                    fio.running(
                        reached, job, _VOLUME_BYTES, FOLLOW_SECONDS_MAX, system.directory
                    ) as goes_on,
                ):
                    zones.attract_leader(on, partial(time.sleep, 0.5))
                    goes_on()  # raises fio's error
            return _run(system, on, job, runs)["mean_us"]

        with zones.inside(HOME):
            return _WRITE.compare("us", *runs.alternate(run))


def measure_read(observer: Observer, network: Network, runs: Runs) -> Figure:
    job = _headline_job("randread-4k-1")
    with three_zones(observer, network, sample_seconds=RARE_SAMPLE_SECONDS) as zones:
        system = CurveSystem(zones.local, runs.path)
        zones.create_far(_VOLUME, _VOLUME_BYTES)
        fill(zones.cluster, _VOLUME)
        system.wait_drained()

        def run(is_on: bool) -> float:
            zones.cluster.update_pool(locality="zone" if is_on else "off")
            with zones.staying_far(_VOLUME), zones.inside(HOME):
                return _run(system, _VOLUME, job, runs)["mean_us"]

        samples = runs.alternate(run)
        if not system.metrics("near_reads_total")[HOME]:  # noise alone can meet the limit
            raise UnsupportedError(
                "The follower in the client's zone has served no read.",
                "Rebuild the fio engine if it is older than this version, or use --through nbd.",
            )
        return _READ.compare("us", *samples)


def measure_one_host(observer: Observer, runs: Runs) -> list[Figure]:
    with (
        temporary_cluster(observer, 3, STORE_BYTES, metaservers=1, options=_PROMPT_FLUSH) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        system = CurveSystem(local, runs.path)
        wait_caught_up(cluster.client)
        cluster.volumes().create(_VOLUME, _VOLUME_BYTES)
        fill(cluster, _VOLUME)

        def run(job: Job, measure: str, is_on: bool) -> float:
            cluster.update_pool(locality="host" if is_on else "off")
            system.wait_drained()
            return _run(system, _VOLUME, job, runs)[measure]

        figures = []
        for name in _ONE_HOST_JOBS:
            job = _headline_job(name)
            key, unit = ("iops", "IOPS") if job.block_bytes < MIB else ("mib_per_second", "MiB/s")
            if job.options["rw"] == "write":
                run(job, key, False)  # the first large writes to a store are slower than later ones
            title = f"one host: {job.title}"
            target = Target(f"one-host-{name}", title, must=0.5, at_most=False)
            figures.append(target.compare(unit, *runs.alternate(partial(run, job, key))))
        return figures


def _headline_job(name: str) -> Job:
    suite = parse_suite("engine", (suite_directory() / "engine.fio").read_text())
    return next(job for job in suite.jobs if job.name == f"engine-{name}")


def _run(system: CurveSystem, volume: str, job: Job, runs: Runs) -> dict[str, float]:
    with system.reach([volume], "") as reached:
        return fio.run(reached, job, _VOLUME_BYTES, runs.seconds, system.directory).measures
