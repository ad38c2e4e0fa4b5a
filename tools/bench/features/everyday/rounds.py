"""Alternates the runs of a system and its baseline, and turns each pair into a ratio. May block.

The two runs of a round are close in time, so their ratio cancels a slow drift of the machine.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import TypeVar

from curve_py.bench.observer import Observer

from bench.features.targets import Figure, Target

Measures = dict[str, float]
_Side = TypeVar("_Side")
UNCHANGED = 0.95, 1.0  # the limit and the goal of a figure that must not get worse


@dataclass(frozen=True, slots=True)
class Options:
    """The options of the command."""

    observer: Observer
    runs: int
    seconds: float
    volume_bytes: int  # of the volumes that are compared with the release
    idle_attachments: int
    release: Path | None

    @property
    def small_volume_bytes(self) -> int:
        """The size for the rows whose result does not depend on it."""
        return self.volume_bytes // 8


@dataclass(frozen=True, slots=True)
class Rounds:
    """The measures of both sides, in the order of the rounds."""

    measured: list[Measures]
    baseline: list[Measures]

    def ratio(self, target: Target, key: str, unit: str, *, inverse: bool = False) -> Figure:
        """Judges the median ratio. With `inverse`, it divides the baseline by the measured side."""
        runs = [run[key] for run in self.measured]
        baseline_runs = [run[key] for run in self.baseline]
        above, below = (baseline_runs, runs) if inverse else (runs, baseline_runs)
        ratios = [first / second for first, second in zip(above, below, strict=True)]
        return target.judge(
            median(ratios),
            lowest=min(ratios),
            highest=max(ratios),
            measured=median(runs),
            baseline=median(baseline_runs),
            measured_unit=unit,
            runs=runs,
            baseline_runs=baseline_runs,
        )


def alternate(
    options: Options, title: str, sides: tuple[_Side, _Side], run: Callable[[_Side], Measures]
) -> Rounds:
    """`sides` are the measured side and its baseline. They take turns in going first."""
    options.observer.note(title)
    rounds = Rounds([], [])
    turns = [(sides[0], rounds.measured), (sides[1], rounds.baseline)]
    for _ in range(options.runs):
        for side, results in turns:
            results.append(run(side))
        turns.reverse()
    return rounds


def at_least(name: str, title: str, must: float, goal: float) -> Target:
    return Target(name, title, must=must, at_most=False, goal=goal)
