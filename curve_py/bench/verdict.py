"""Judges a measured value by its limit, and puts the outcome into words. Pure.

Only a user's own suite file sets a goal. docs/reference/benchmarks.md documents the JSON fields.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from curve_py.bench.suites import Limit

VERDICT_COLUMNS = ("limit", "verdict")
KEPT_WORDS = {True: "kept", False: "MISSED", None: "not measured"}
_GOAL_WORDS = {True: "goal reached", False: "goal not reached", None: "-"}


@dataclass(slots=True)
class Verdict:
    """A limit and what was found. `value` is the measure, or the ratio when there is a base."""

    measure: str
    base: str
    at_most: bool
    must: float | None
    goal: float | None
    baseline: float | None
    value: float | None
    kept: bool | None  # None: there is no limit, or the value was not measured
    reached: bool | None  # the same for the goal

    @classmethod
    def of(cls, limit: Limit, value: float | None, baseline: float | None = None) -> Verdict:
        def holds(bound: float | None) -> bool | None:
            if value is None or bound is None:
                return None
            return value <= bound if limit.at_most else value >= bound

        stated = limit.measure, limit.base, limit.at_most, limit.must, limit.goal
        return cls(*stated, baseline, value, holds(limit.must), holds(limit.goal))

    def cells(self, with_unit: Callable[[float], str]) -> tuple[str, ...]:
        """The texts for VERDICT_COLUMNS."""
        sign = "<=" if self.at_most else ">="
        if self.must is None:
            return "", _GOAL_WORDS[self.reached]
        return f"{sign} {with_unit(self.must)}", KEPT_WORDS[self.kept] + (
            ", goal too" if self.reached else ""
        )
