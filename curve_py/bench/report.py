"""The figures of a benchmark: medians, spread, limits; as JSON and as tables. Pure.

Field names are documented in docs/reference/benchmarks.md and stay: later versions add some.
"""

from __future__ import annotations

import json
import statistics
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, field
from itertools import zip_longest
from pathlib import Path
from typing import Any

from curve_py.bench.suites import BACKFILLED, FLOOR, SIDES, STOLEN, IoPath, Limit
from curve_py.bench.verdict import VERDICT_COLUMNS, Verdict
from curve_py.errors import InvalidError, NotFoundError
from curve_py.parsing.user_files import read_json

VERSION = 1
ERRORS = "errors"  # I/O errors and stale reads: one is too many, in whichever run it was
_OTHER_CPU_PERCENT_MAX, _STOLEN_PERCENT_MAX = 25.0, 10.0  # Both are shares of one processor.


@dataclass(slots=True)
class Sample:
    """One run of one side."""

    measures: dict[str, float]
    directions: dict[str, dict[str, float]] = field(default_factory=dict)
    series: list[tuple[float, float, float]] = field(default_factory=list)
    events: list[tuple[float, str]] = field(default_factory=list)  # seconds, what happened
    budget: dict[str, float] = field(default_factory=dict)  # class of work: us per I/O
    device_type: str = ""  # empty if the run used no device of the agent
    threads: dict[str, list[float]] = field(default_factory=dict)  # role: us per I/O, busiest first


@dataclass(slots=True)
class Result:
    """One job or scenario: all runs of all sides."""

    suite: str
    name: str
    title: str
    runs: list[Sample]
    beside: dict[str, list[Sample]] = field(default_factory=dict)  # by names of SIDES
    verdicts: list[Verdict] = field(default_factory=list)
    options: dict[str, Any] = field(default_factory=dict)  # rw, block_bytes, depth, seconds, ...
    median: dict[str, float] = field(default_factory=dict)
    spread: dict[str, float] = field(default_factory=dict)  # (most - least) / median

    def side(self, base: str) -> list[Sample]:
        return self.beside.get(base, [])


@dataclass(slots=True)
class Report:
    system: str
    version: str
    started_at_ms: int
    command: list[str]
    host: dict[str, Any]
    results: list[Result] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)  # which suite or scenario was ended, and why
    format: int = VERSION
    # An IoPath, or empty if fio did not run. Reports of version 0.1.0 lack the field.
    path: str = IoPath.ENGINE


def median(samples: Sequence[Sample], measure: str) -> float | None:
    """Returns the median over the runs that have this measure. Errors are summed instead."""
    values = [s.measures[measure] for s in samples if measure in s.measures]
    if not values:
        return None
    return sum(values) if measure == ERRORS else statistics.median(values)


def spread(samples: Sequence[Sample], measure: str) -> float | None:
    """Returns the range of the runs divided by their median, which is 0 for one run."""
    values = [s.measures[measure] for s in samples if measure in s.measures]
    middle = statistics.median(values) if values else 0.0
    return (max(values) - min(values)) / middle if middle else None


def summarise(result: Result, limits: Iterable[Limit]) -> None:
    """Fills median, spread and verdicts from the runs."""
    measures = dict.fromkeys(key for sample in result.runs for key in sample.measures)
    for measure in measures:
        middle, wide = median(result.runs, measure), spread(result.runs, measure)
        result.median[measure] = middle if middle is not None else 0.0
        result.spread[measure] = wide if wide is not None else 0.0
    result.verdicts = [judge(result, limit) for limit in limits]


def judge(result: Result, limit: Limit) -> Verdict:
    value = median(result.runs, limit.measure)
    baseline = None
    if limit.base:
        if limit.base in SIDES:
            baseline = median(result.side(limit.base), limit.measure)
        else:
            baseline = median(result.runs, limit.base)
        value = value / baseline if value is not None and baseline else None
    return Verdict.of(limit, value, baseline)


def disturbances(results: Sequence[Result]) -> list[str]:
    """Sentences on what else used the machine, or its host, so much that figures say little."""
    found = []
    other = max((result.median.get("other_cpu_percent", 0.0) for result in results), default=0.0)
    if other > _OTHER_CPU_PERCENT_MAX:
        found.append(
            f"Other work used up to {other:.0f} % of a processor just before the runs: rates, and "
            "processor time of the whole machine, say little."
        )
    for result in results:
        stolen = max(median(side, STOLEN) or 0.0 for side in (result.runs, *result.beside.values()))
        if stolen > _STOLEN_PERCENT_MAX:
            found.append(
                f"{result.title}: the hypervisor took {stolen:.0f} % of a processor away during "
                "the runs. Measure again when the host of this machine has less to do."
            )
        for name, side in {"own": result.runs, **result.beside}.items():
            if count := sum(run.measures.get(BACKFILLED, 0.0) > 0 for run in side):
                found.append(
                    f"{result.title}: a replica was being backfilled in {count} of its {name} "
                    "runs, so they did not measure a healthy cluster. Measure again, with a "
                    "larger log if this repeats."
                )
    return found


def missed(
    results: Iterable[Result], given: Sequence[tuple[str, Limit]] | None = None
) -> list[str]:
    """Names of limits that do not hold, or whose figure was not measured: of `given` (job, limit),
    or of all for None. Errors count always.
    """
    found = []
    for result in results:
        for verdict in result.verdicts:
            figure = (verdict.measure, verdict.base)
            counts = (
                given is None
                or (verdict.measure == ERRORS and verdict.kept is False)
                or any(job == result.name and (x.measure, x.base) == figure for job, x in given)
            )
            if not counts or verdict.must is None or verdict.kept:
                continue
            name = f"{result.name}:{'/'.join(filter(None, figure))}"
            found.append(name if verdict.kept is False else f"{name} (not measured)")
    return found


# --- JSON -----------------------------------------------------------------------------------------


def to_json(report: Report) -> str:
    return json.dumps(asdict(report), ensure_ascii=False, default=str) + "\n"


def load(path: Path) -> Report:
    """Raises NotFoundError, InvalidError."""
    try:
        content = read_json(path)
        if content["format"] != VERSION:
            raise InvalidError(f"{path} has format {content['format']}; this reads {VERSION}.")
        results = [_result(one) for one in content.pop("results")]
        return Report(**content, results=results)
    except OSError as error:
        raise NotFoundError(f"{path} cannot be read: {error.strerror}.") from None
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise InvalidError(f"{path} is not a report of curve bench: {error!r}.") from None


def _result(content: dict[str, Any]) -> Result:
    content["runs"] = [_sample(one) for one in content["runs"]]
    content["beside"] = {k: [_sample(one) for one in v] for k, v in content["beside"].items()}
    content["verdicts"] = [Verdict(**one) for one in content["verdicts"]]
    return Result(**content)


def _sample(content: dict[str, Any]) -> Sample:
    content["series"] = [(float(a), float(b), float(c)) for a, b, c in content["series"]]
    content["events"] = [(float(a), str(b)) for a, b in content["events"]]
    return Sample(**content)


# --- For people -----------------------------------------------------------------------------------


def format_measure(measure: str, value: float | None) -> str:
    """Formats a value with its unit, such as 12,345 IOPS or 1.23 ms."""
    if value is None:
        return "-"
    if measure.endswith("_us") or "_us_" in measure:
        if value >= 10_000:
            return f"{value / 1000:,.0f} ms"
        return f"{value / 1000:.2f} ms" if value >= 1000 else f"{value:.4g} us"
    if measure == "iops":
        return f"{value:,.0f} IOPS"
    if measure == "tps":
        return f"{value:,.0f} tps"
    if measure == "mib_per_second":
        return f"{value:,.0f} MiB/s"
    if measure.endswith("_ms"):
        return f"{value:,.0f} ms"
    if measure.endswith("_seconds"):
        return f"{value:.2f} s"
    if measure.endswith("_percent"):
        return f"{value:.2f} %"
    if measure.endswith("_mib"):
        return f"{value:,.0f} MiB"
    if measure.endswith("_bytes"):
        return f"{value / 1024**2:,.1f} MiB"
    return f"{value:.3g}"


_PATH_WORDS: dict[str, str] = {
    IoPath.ENGINE: "the system's own fio engine, without the kernel's block layer",
    IoPath.NBD: "an NBD export on a unix socket",
    IoPath.DEVICE: "a block device of the node agent, with direct I/O",
    IoPath.NVME: "an NVMe/TCP export on loopback, with SPDK's initiator",
}


def path_sentence(report: Report) -> str:
    """Says what fio measured. Empty if fio did not run."""
    if report.path not in _PATH_WORDS:
        return ""
    differs = any(r.options.get("path", report.path) != report.path for r in report.results)
    subject = "Rows that name no other path were measured" if differs else "Measured"
    sentence = f"{subject} through {_PATH_WORDS[report.path]} (path: {report.path})."
    if report.path != IoPath.ENGINE:
        sentence += " The limits of Curve's suites are set for its fio engine, which is faster."
    return sentence


RESULT_COLUMNS = (
    "workload",
    "#IOPS",
    "#MiB/s",
    "#spread",
    "#mean",
    "#p50",
    "#p99",
    "#p99.9",
    "#max",
    "#CPU/IO",
    "#processes",
    "#drained",
    "#dev/user",
    "#left in WAL",
    "#drain",
    "path",
)


def result_row(result: Result) -> tuple[str, ...]:
    m = result.median

    def show(measure: str) -> str:
        return format_measure(measure, m.get(measure))

    main = "mib_per_second" if result.options.get("block_bytes", 0) >= 1024**2 else "iops"
    return (
        result.title,
        f"{m['iops']:,.0f}" if "iops" in m else "-",
        f"{m['mib_per_second']:,.0f}" if "mib_per_second" in m else "-",
        f"{100 * result.spread[main]:.0f} %" if main in result.spread else "-",
        *(show(name) for name in ("mean_us", "p50_us", "p99_us", "p999_us", "max_us")),
        show("cpu_us_per_io"),
        show("processes_cpu_us_per_io"),
        show("cpu_drained_us_per_io"),
        show("device_bytes_per_byte"),
        show("wal_left_bytes"),
        show("drain_seconds"),
        _path_cell(result),
    )


def _path_cell(result: Result) -> str:
    path = result.options.get("path") or result.options.get("export") or IoPath.ENGINE
    return _with_device_type(path, result.runs)


def _with_device_type(name: str, samples: Sequence[Sample]) -> str:
    types = sorted({sample.device_type for sample in samples} - {""})
    return f"{name} ({', '.join(types)})" if types else name


BASELINE_COLUMNS = ("workload", "side", "#rate", "#spread", "#ratio", "#mean", "#fsync", "#CPU/IO")


def baseline_rows(results: Iterable[Result]) -> list[tuple[str, ...]]:
    """Each job that has baselines, and a row for each of them with the job's rate over its own."""
    rows: list[tuple[str, ...]] = []
    for result in results:
        if not result.beside:
            continue
        large = result.options.get("block_bytes", 0) >= 1024**2
        rate = "tps" if "tps" in result.median else "mib_per_second" if large else "iops"
        for base, side in {"": result.runs, **result.beside}.items():
            ratio = judge(result, Limit(rate, base, False)).value if base else None
            costs = ("mean_us", "sync_mean_us", "cpu_us_per_io")
            rows.append(
                (
                    "" if base else result.title,
                    _with_device_type(base, side) if base else _path_cell(result),
                    format_measure(rate, median(side, rate)),
                    f"{100 * (spread(side, rate) or 0):.0f} %",
                    "" if ratio is None else f"{ratio:.2f}",
                    *(format_measure(cost, median(side, cost)) for cost in costs),
                )
            )
    return rows


LIMIT_COLUMNS = ("workload", "measure", "#floor", "#system", "#ratio", *VERDICT_COLUMNS)


def limit_rows(results: Iterable[Result]) -> list[tuple[str, ...]]:
    """One per limit: workload | measure | floor | system | ratio | limit | verdict."""
    return [(r.title, *_limit_cells(r, v)) for r in results for v in r.verdicts]


def _limit_cells(result: Result, verdict: Verdict) -> tuple[str, ...]:
    measured = result.median.get(verdict.measure)
    base = verdict.base if verdict.base not in ("", FLOOR) else ""
    unit = verdict.measure
    baseline_unit = verdict.base if verdict.base not in SIDES else unit
    baseline = format_measure(baseline_unit, verdict.baseline) if verdict.base else ""
    return (
        verdict.measure,
        baseline + (f" ({base})" if base and baseline not in ("", "-") else ""),
        format_measure(unit, measured),
        f"{verdict.value:.2f}" if verdict.base and verdict.value is not None else "",
        *verdict.cells(lambda b: f"{b:g} x" if verdict.base else format_measure(unit, b)),
    )


THREAD_COLUMNS = ("job", "process", "processor time per I/O of each thread")


def thread_rows(results: Sequence[Result]) -> list[tuple[str, ...]]:
    """Medians over the runs. The busiest thread limits a host with many processors."""
    rows: list[tuple[str, ...]] = []
    for result in results:
        for role in dict.fromkeys(role for run in result.runs for role in run.threads):
            ranks = zip_longest(*(run.threads.get(role, ()) for run in result.runs), fillvalue=0.0)
            times = (f"{statistics.median(rank):.1f} us" for rank in ranks)
            rows.append((result.title, role, ", ".join(times)))
    return rows


BUDGET_COLUMNS = ("processor time per I/O", "#floor", "#system", "#more")


def budget_rows(result: Result) -> list[tuple[str, ...]]:
    """Medians over the runs, by class of work, the dearest of the system first; then the sum."""

    def of(side: Sequence[Sample]) -> dict[str, float]:
        names = dict.fromkeys(name for sample in side for name in sample.budget)
        return {
            name: statistics.median(sample.budget.get(name, 0.0) for sample in side)
            for name in names
        }

    system, floor = of(result.runs), of(result.side(FLOOR))
    names = sorted(
        system.keys() | floor.keys(), key=lambda x: -max(system.get(x, 0), floor.get(x, 0))
    )
    rows = [(name, floor.get(name, 0.0), system.get(name, 0.0)) for name in names]
    rows.append(("all", sum(floor.values()), sum(system.values())))
    return [
        (
            name,
            f"{least:.2f} us" if floor else "",
            f"{spent:.2f} us",
            f"{spent - least:+.2f} us" if floor else "",
        )
        for name, least, spent in rows
        if max(least, spent) >= 0.05
    ]
