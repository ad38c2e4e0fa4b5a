"""The floor beside the system: runs tools/bench/floor on files of its own. May block."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from pathlib import Path

from curve_py.bench.ending import run_program
from curve_py.bench.suites import Job
from curve_py.errors import CurveError, InternalError

FILES = 3
_KEYS = ("iops", "mib_per_second", "mean_us", "p50_us", "p90_us", "p99_us", "p999_us", "max_us")
_RATES = ("iops", "mib_per_second")
_DISK_ALONE = ("readers", "writers")
_FILL_SECONDS = 600.0


def file_mib(operation: str, working_set_bytes: int) -> int:
    """Returns the size of each of the floor's files. A file holds a replica of the working set, or
    a share of it if only the disk is measured.
    """
    files = FILES if operation in _DISK_ALONE else 1
    return max(-(-working_set_bytes // (files * 1024**2)), 16)


class Floor:
    """The program, and a directory in which its files stay between runs."""

    def __init__(
        self,
        program: Path,
        directory: Path,
        working_set_bytes: int,
        namespaces: Mapping[str, str] | None = None,
    ) -> None:
        """`namespaces`: of the three stores, by their addresses. By default they use loopback."""
        self._namespaces = namespaces or {}
        self._program = program
        self._directory = directory
        self._working_set_bytes = working_set_bytes

    def run(
        self, job: Job, seconds: float, started: Callable[[int], None] = lambda pid: None
    ) -> tuple[dict[str, float], float, float]:
        """Measures, number of operations, seconds of the measured part, which ended just now."""
        alone = job.floor in _DISK_ALONE
        mib = file_mib(job.floor, self._working_set_bytes)
        command = [str(self._program), "--dir", str(self._directory), "--keep"]
        command += ["--op", job.floor, "--depth", str(max(job.depth, FILES if alone else 1))]
        command += ["--block-size", str(job.block_bytes), "--working-set-mib", str(mib)]
        command += ["--seconds", str(max(round(seconds), 1))]
        command += [f"--host={address}={path}" for address, path in self._namespaces.items()]
        done = run_program(command, seconds + _FILL_SECONDS, started)
        if done.returncode != 0:
            raise CurveError(f"The floor ended with {done.returncode}: {done.stderr.strip()}")
        return parse(done.stdout, job.floor_share)


def parse(output: str, share: float) -> tuple[dict[str, float], float, float]:
    """Reads the floor's JSON. Its rates are multiplied by `share`."""
    try:
        result = json.loads(output)
        measures = {key: float(result[key]) for key in _KEYS}
        measures["processes_cpu_us_per_io"] = float(result["cpu_us_per_io"])
        for key in _RATES:
            measures[key] *= share
        return measures, float(result["operations"]), float(result["seconds"])
    except (ValueError, KeyError, TypeError) as error:
        raise InternalError(f"The output of the floor cannot be read: {error!r}.") from None
