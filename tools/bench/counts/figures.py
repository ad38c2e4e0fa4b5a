"""The CPU time and memory of other processes, and the table that the benchmarks print."""

from __future__ import annotations

import ctypes
import json
import re
import time
from collections.abc import Callable, Sequence
from pathlib import Path

Figures = dict[str, float]


def cpu_seconds(pids: Sequence[int]) -> float:
    """Of all threads, also those that have exited."""
    total, clock = 0.0, ctypes.c_int()
    for pid in pids:
        if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
            raise ProcessLookupError(f"Process {pid} has exited.")
        total += time.clock_gettime(clock.value)
    return total


def cpu_ms(pids: Sequence[int], call: Callable[[int], object], count: int) -> float:
    """The median of so many numbered calls, which leaves out most background work."""
    costs = []
    for number in range(count):
        before = cpu_seconds(pids)
        call(number)
        costs.append(cpu_seconds(pids) - before)
    return 1000 * sorted(costs)[count // 2]


def idle_percent(pids: Sequence[int], seconds: float) -> float:
    before = cpu_seconds(pids)
    time.sleep(seconds)
    return 100 * (cpu_seconds(pids) - before) / seconds


def memory_mib(pids: Sequence[int], field: str = "VmRSS") -> float:
    status = "".join(Path(f"/proc/{pid}/status").read_text() for pid in pids)
    return sum(map(int, re.findall(rf"{field}:\s*(\d+)", status))) / 1024


def report(columns: dict[str, Figures], as_json: bool) -> None:
    if as_json:
        print(json.dumps(columns))
        return
    print(" " * 44 + "".join(f"{title:>17}" for title in columns))
    for row in next(iter(columns.values()), ()):
        print(f"{row:44}" + "".join(f"{each[row]:17.2f}" for each in columns.values()))
