"""Measurements that are no job of fio's: what each does, and its limits. May block.

Each makes a cluster of its own and removes it. One that this machine does not allow is said to be
not measured; it is never taken for kept.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from curve_py.bench import failover, new_store, pgbench, restart, slow_follower
from curve_py.bench.host import Watch
from curve_py.bench.measure import Settings
from curve_py.bench.observer import Observer
from curve_py.bench.report import Result, Sample, summarise
from curve_py.bench.suites import LOCAL, MEASURES, SCENARIO, STOLEN, USED, Limit
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.errors import NotFoundError, UnsupportedError
from curve_py.local.cluster import LocalCluster, service_names

_GIB = 1024**3
_IDLE_COPYSETS = 1024
_SETTLE_SECONDS = 60.0  # leaders go where they are wished, stores drain their logs
_IDLE_SECONDS = 60.0
_RUNS = 5


@dataclass(frozen=True, slots=True)
class Scenario:
    name: str
    title: str
    run: Callable[[Observer, Settings], list[Sample] | Result]  # a Result if it has a baseline
    limits: Sequence[Limit]
    measures: Sequence[str]  # the measures that can have a limit
    uses_fio: bool = False


def _idle(observer: Observer, settings: Settings) -> list[Sample]:
    """Processor time of the process that uses most, with nobody connected."""
    with temporary_cluster(observer, 3, 2 * _GIB, copysets=_IDLE_COPYSETS) as local:
        time.sleep(_SETTLE_SECONDS)
        return [_idle_sample(local) for _ in range(settings.runs or 1)]


def _idle_sample(local: LocalCluster) -> Sample:
    with Watch(CurveSystem(local).directory) as watch:
        for name in service_names(local.directory.load()):
            pid = local.processes.pid(name)
            if pid is not None:
                watch.follow(name, pid)
        begin = time.time_ns()
        time.sleep(_IDLE_SECONDS)
        end = time.time_ns()
    usage = watch.between(begin, end)
    shares = {name: 100 * spent / usage.seconds for name, spent in usage.roles.items()}
    measures = {f"{name.replace('-', '_')}_cpu_percent": x for name, x in sorted(shares.items())}
    measures[STOLEN] = usage.stolen_percent()
    return Sample({"most_cpu_percent": max(shares.values())} | measures)


def _failover(name: str) -> Callable[[Observer, Settings], list[Sample]]:
    scenario = next(one for one in failover.SCENARIOS if one.name == name)

    def run(observer: Observer, settings: Settings) -> list[Sample]:
        with temporary_cluster(observer, 3, 2 * _GIB) as local:
            runs = failover.Bench(local, observer).measure(scenario, settings.runs or _RUNS)
        return [
            Sample(
                {
                    "longest_ms": max(run.longest_ms, run.longest_read_ms),
                    "longest_read_ms": run.longest_read_ms,
                    "mean_us": run.mean_ms * 1000,
                    "errors": float(len(run.errors) + len(run.stale_reads)),
                },
                series=run.series,
                events=[(failover.WARM_SECONDS, scenario.title)],
            )
            for run in runs
        ]

    return run


_NO_ERROR = Limit("errors", "", True, 0.0)
_FAILOVER_MEASURES = ("longest_ms", "longest_read_ms", "mean_us", "errors")
SCENARIOS = (
    Scenario(
        "idle",
        f"idle cluster, {_IDLE_COPYSETS} copysets: busiest process",
        _idle,
        [Limit("most_cpu_percent", "", True, 20.0)],
        ("*_cpu_percent",),
    ),
    Scenario(
        "slow-follower",
        "one follower's disk takes 500 ms per write",
        slow_follower.run,
        [
            Limit("p99_us", "", True, 250_000.0),
            Limit("memory_growth_mib", "", True, 512.0),
            _NO_ERROR,
        ],
        (
            *("p99_us", "before_p99_us", "mean_us", "before_mean_us", "longest_ms"),
            *("memory_growth_mib", "errors"),
        ),
    ),
    Scenario(
        "kill-leader",
        "leader killed with SIGKILL: longest I/O",
        _failover("kill_leader"),
        [Limit("longest_ms", "", True, 2000.0), _NO_ERROR],
        _FAILOVER_MEASURES,
    ),
    Scenario(
        "stop-leader",
        "leader stopped with SIGSTOP: longest I/O",
        _failover("stop_leader"),
        [Limit("longest_ms", "", True, 3000.0), _NO_ERROR],
        _FAILOVER_MEASURES,
    ),
    Scenario(
        "restart",
        "restart of a chunkserver, all of it mapped: until it serves",
        restart.run,
        [Limit("serving_seconds", "", True, 30.0), Limit("wal_used_percent", "", False, 80.0)],
        ("serving_seconds", "mapped_bytes", "wal_used_bytes", "wal_used_percent"),
        uses_fio=True,
    ),
    Scenario(
        "new-store",
        "1M sequential write, depth 16, new store",
        new_store.run,
        [],
        (*MEASURES, USED),
        uses_fio=True,
    ),
    Scenario(
        "pgbench",
        f"pgbench, {pgbench.CLIENTS} clients, ext4",
        pgbench.run,
        [],
        ("tps", "mean_us", LOCAL),
    ),
)


def checked(step: str) -> str:
    """`step` is scenario:NAME. Raises NotFoundError."""
    _find(step)
    return step


def measures(step: str) -> Sequence[str]:
    return _find(step).measures


def uses_fio(step: str) -> bool:
    return _find(step).uses_fio


def _find(step: str) -> Scenario:
    name = step.removeprefix(SCENARIO)
    for scenario in SCENARIOS:
        if scenario.name == name:
            return scenario
    names = ", ".join(scenario.name for scenario in SCENARIOS)
    raise NotFoundError(f"There is no scenario {name}.", f"There are: {names}.")


def measure(step: str, observer: Observer, settings: Settings) -> Result:
    """Raises CurveError."""
    scenario = _find(step)
    observer.note(f"{scenario.title}")
    try:
        runs = scenario.run(observer, settings)
    except UnsupportedError as error:
        observer.note(f"{scenario.title}: not measured. {error}")
        runs = []
    return _result(scenario, runs, settings)


def left_out(step: str, observer: Observer, settings: Settings) -> Result:
    """Reports a scenario that cannot run on the given system, and returns its empty result."""
    observer.note(f"{_find(step).title}: not measured. It wants a cluster of its own.")
    return without_runs(step, settings)


def without_runs(step: str, settings: Settings) -> Result:
    """Returns the result of a scenario that did not run, whose limits count as not kept."""
    return _result(_find(step), [], settings)


def _result(scenario: Scenario, runs: list[Sample] | Result, settings: Settings) -> Result:
    unnamed = runs if isinstance(runs, Result) else Result("", "", "", runs)
    result = replace(unnamed, suite="scenario", name=scenario.name, title=scenario.title)
    summarise(result, settings.limits_for(scenario.name, scenario.limits))
    return result
