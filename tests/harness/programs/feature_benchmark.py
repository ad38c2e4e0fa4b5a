"""Runs tools/bench/measure, which creates and removes its own clusters."""

from __future__ import annotations

import json
import subprocess
import sys
from typing import Any

from harness.paths import ROOT


def run_benchmark(*arguments: str, seconds: float = 240.0) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-B", str(ROOT / "tools/bench/measure"), *arguments]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, cwd="/", stdout=pipe, stderr=pipe, text=True) as benchmark:
        try:
            output, errors = benchmark.communicate(timeout=seconds)
        finally:
            benchmark.terminate()  # After SIGKILL, its clusters would stay.
    return subprocess.CompletedProcess(command, benchmark.returncode, output, errors)


def benchmark_report(*arguments: str, seconds: float = 240.0) -> dict[str, Any]:
    """Returns the JSON of a benchmark, which must succeed."""
    done = run_benchmark(*arguments, "--json", seconds=seconds)
    assert done.returncode == 0, done.stdout + done.stderr
    report: dict[str, Any] = json.loads(done.stdout)
    return report
