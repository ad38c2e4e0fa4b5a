"""What two reports have in common, figure by figure.

A difference is called better or worse only if it is larger than what the runs of one side differ
by. The floors say how much of it is the machine's.
"""

from __future__ import annotations

from typing import Any

from curve_py.bench.report import Report, Result, median
from curve_py.bench.suites import FLOOR, HIGHER_IS_BETTER

_RATES = ("iops", "mib_per_second", "tps")
_MEASURES = (*_RATES, "mean_us", "p99_us", "max_us", "processes_cpu_us_per_io")
_ALIKE = 0.05  # A smaller difference never counts, even if the runs agree or there was only one.


def compare(first: Report, second: Report) -> list[dict[str, Any]]:
    """Compares the medians of the jobs that both reports have. It takes the main measures, and
    every measure that has a limit.
    """
    others = {(result.suite, result.name): result for result in second.results}
    rows = []
    for result in first.results:
        other = others.get((result.suite, result.name))
        if other is None:
            continue
        limited = [verdict.measure for verdict in result.verdicts + other.verdicts]
        for measure in dict.fromkeys([*_MEASURES, *limited]):
            if measure == "mib_per_second" and result.options.get("block_bytes", 0) < 65536:
                continue  # says the same as iops
            a, b = result.median.get(measure), other.median.get(measure)
            if a is None or b is None or a == b == 0:
                continue
            rows.append(
                {
                    "suite": result.suite,
                    "name": result.name,
                    "title": result.title,
                    "measure": measure,
                    "first": a,
                    "second": b,
                    "ratio": b / a if a else None,
                    "floor_ratio": _floor_ratio(result, other, measure),
                    "change": _change(measure, a, b, _spread(result, other, measure)),
                }
            )
    return rows


def _floor_ratio(first: Result, second: Result, measure: str) -> float | None:
    a, b = (median(result.side(FLOOR), measure) for result in (first, second))
    return b / a if a and b is not None else None


def _spread(first: Result, second: Result, measure: str) -> float:
    return max(_ALIKE, *(result.spread.get(measure, 0.0) for result in (first, second)))


def _change(measure: str, first: float, second: float, spread: float) -> str:
    low, high = sorted((first, second))
    if high <= low * (1 + spread):
        return ""
    return "better" if (second > first) == (measure in HIGHER_IS_BETTER) else "worse"
