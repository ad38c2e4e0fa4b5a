"""The settings that all rows share, and the order of their runs."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from curve_py.bench.suites import IoPath


@dataclass(frozen=True, slots=True)
class Runs:
    count: int
    seconds: float
    path: IoPath

    def alternate(self, run: Callable[[bool], float]) -> tuple[list[float], list[float]]:
        """Returns the samples with locality and without. The sides take turns to go first."""
        samples: dict[bool, list[float]] = {True: [], False: []}
        for number in range(self.count):
            for is_on in (False, True) if number % 2 else (True, False):
                samples[is_on].append(run(is_on))
        return samples[True], samples[False]
