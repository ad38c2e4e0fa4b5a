"""Declares the figures of a benchmark, and judges each by its limit. Pure.

docs/reference/benchmarks.md documents the JSON fields.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median
from typing import Any

from curve_py.bench.suites import Limit
from curve_py.bench.verdict import Verdict


@dataclass(frozen=True, slots=True)
class Figure:
    """One result of a benchmark."""

    verdict: Verdict
    unit: str  # of the verdict's value
    fields: dict[str, Any]  # as in the JSON of the command


@dataclass(frozen=True, slots=True)
class Target:
    """Declares a figure. Its limit `must` is so wide that only a fault misses it."""

    name: str
    title: str
    unit: str = "x"
    must: float | None = None
    at_most: bool = True
    goal: float | None = None

    def judge(self, value: float, **details: object) -> Figure:
        verdict = Verdict.of(Limit(self.name, "", self.at_most, self.must, self.goal), value)
        fields = {"name": self.name, "title": self.title, "unit": self.unit, "value": value}
        fields |= {key: getattr(verdict, key) for key in ("must", "goal", "kept", "reached")}
        return Figure(verdict, self.unit, fields | details)

    def compare(self, unit: str, runs: Sequence[float], other: Sequence[float] | float) -> Figure:
        """Judges the median of the runs by its ratio to that of `other` runs. If `other` is the
        expected value, it judges the deviation in percent.
        """
        measured = median(runs)
        if isinstance(other, Sequence):
            baseline, value = median(other), measured / median(other)
        else:
            baseline, value, other = other, 100 * abs(measured - other) / other, ()
        verdict = self.judge(value).verdict
        fields = {"name": self.name, "title": self.title, "unit": unit, "kept": verdict.kept}
        sides = {"measured": measured, "baseline": baseline, "runs": runs, "baseline_runs": other}
        return Figure(verdict, self.unit, {**fields, **sides})
