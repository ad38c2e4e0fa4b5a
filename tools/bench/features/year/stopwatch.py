"""Times the calls of the control plane, and counts the CPU time that they cause. Main thread.

The CPU time is that of the servers, the agent, the CSI driver and finished child processes, so it
includes the cluster's idle work during the call. A busy host changes it far less than the time.
"""

from __future__ import annotations

import resource
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from statistics import median

from curve_py.bench.host import process_cpu_seconds

from bench.features.targets import Figure, Target


class Stopwatch:
    """Milliseconds of each run, by the name of the call."""

    def __init__(self, pids: Sequence[int]) -> None:
        self.pids = list(pids)
        self.elapsed_ms: dict[str, list[float]] = defaultdict(list)
        self.cpu_ms: dict[str, list[float]] = defaultdict(list)

    @contextmanager
    def timing(self, name: str) -> Iterator[None]:
        cpu_seconds, began = self._cpu_seconds(), time.monotonic()
        yield
        self.elapsed_ms[name].append(1000 * (time.monotonic() - began))
        self.cpu_ms[name].append(1000 * (self._cpu_seconds() - cpu_seconds))

    def _cpu_seconds(self) -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return children.ru_utime + children.ru_stime + sum(map(process_cpu_seconds, self.pids))

    def beside(self, fresh: Stopwatch) -> list[Figure]:
        found = []
        for name, runs in self.elapsed_ms.items():
            figure = Target(name, name).compare("ms", runs, fresh.elapsed_ms[name])
            figure.fields["cpu_ms"] = median(self.cpu_ms[name])
            figure.fields["baseline_cpu_ms"] = median(fresh.cpu_ms[name])
            found.append(figure)
        return found
