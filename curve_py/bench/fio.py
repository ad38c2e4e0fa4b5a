"""fio: the job file of one run, the run, and what its JSON and its logs say. May block.

Figures are of all I/Os of the run together (reads and writes), latencies from submission to
completion. Invariant: a run that saw an I/O error has no figures.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any

from curve_py.bench.ending import child_process, run_program
from curve_py.bench.suites import Job
from curve_py.errors import CurveError, CurveTimeoutError, InternalError

WINDOW_MS = 250  # the length of each window of a time series
_PERCENTILES = {"50.000000": "p50", "90.000000": "p90", "99.000000": "p99", "99.900000": "p999"}
_SPARE_SECONDS = 180.0  # fio gets this extra time to start, attach and detach.
_OURS = {
    "thread": "1",  # one process: its time is the client's, and all of it ends with it
    "group_reporting": "1",
    "lat_percentiles": "1",
    "clat_percentiles": "0",
    "percentile_list": "50:90:99:99.9",
    "unified_rw_reporting": "both",
    "log_avg_msec": str(WINDOW_MS),
    "log_max_value": "1",
    "log_unix_epoch": "1",
    "per_job_logs": "0",
    "write_iops_log": "log",
    "write_lat_log": "log",
}


@dataclass(slots=True)
class FioResult:
    """The figures of one run. Times are nanoseconds since 1970."""

    measures: dict[str, float]
    directions: dict[str, dict[str, float]]  # read, write: the same for each alone
    series: list[tuple[float, float, float]]  # seconds since the begin, IOPS, longest I/O in us
    ios: int
    user_bytes: int
    written_bytes: int
    begin_ns: int
    end_ns: int


@dataclass(frozen=True, slots=True)
class Fio:
    """A fio program, and the options that lead to a volume: one list of key=value per volume."""

    program: Path
    volumes: Sequence[Sequence[str]]
    environment: dict[str, str] = field(default_factory=dict)
    servers: Sequence[int] = ()  # pids of the exporter or agent between fio and the cluster
    devices: Sequence[str] = ()  # the volumes' block devices, if the path has any
    device_type: str = ""  # as the agent chose it


def job_file(job: Job, volumes: Sequence[Sequence[str]], size_bytes: int, seconds: float) -> str:
    """A complete job file: what the suite says, with the target's options for its variables.

    Only one job of the suite is in it, and its volumes are used at once: none waits for another.
    """
    kept = {
        key: value
        for key, value in job.options.items()
        if "${CURVE_" not in value and key not in ("stonewall", "wait_for_previous")
    }
    kept |= _OURS | {"size": str(size_bytes)}
    if seconds:
        kept |= {"runtime": f"{max(seconds, 1):g}", "time_based": "1"}
    lines = ["[global]", *(f"{key}={value}" if value else key for key, value in kept.items())]
    for number, options in enumerate(volumes):
        lines += [f"[{job.name}-{number}]" if len(volumes) > 1 else f"[{job.name}]", *options]
    return "\n".join(lines) + "\n"


def fill_job() -> Job:
    """Writes the whole volume once."""
    return Job("fill", "fill", {"rw": "write", "bs": "1M", "iodepth": "8"})


def run(
    fio: Fio,
    job: Job,
    size_bytes: int,
    seconds: float,
    directory: Path,
    started: Callable[[int], None] = lambda pid: None,
) -> FioResult:
    """One run in `directory` (its files are replaced). seconds 0: until the size is done.

    Raises CurveError: fio cannot be started, ends with an error, saw an I/O error, hangs.
    """
    command = _prepare(fio, job, size_bytes, seconds, directory)
    total = job.options.get("io_size", "")
    limit = (seconds or (int(total) if total.isdigit() else size_bytes) / 1024**2) + _SPARE_SECONDS
    done = run_program(command, limit, started, cwd=directory, env=os.environ | fio.environment)
    if done.returncode != 0:
        raise _ended(done.returncode, done.stdout, done.stderr)
    logs = {kind: _read(directory / f"log_{kind}.log") for kind in ("iops", "lat")}
    return parse(done.stdout, logs["iops"], logs["lat"])


@contextlib.contextmanager
def running(
    fio: Fio, job: Job, size_bytes: int, seconds: float, directory: Path
) -> Iterator[Callable[[], bool]]:
    """`run` as a load beside the caller: without figures, and killed afterwards.

    Gives a function that says whether it goes on. That raises CurveError: fio has failed, hangs.
    """
    command = _prepare(fio, job, size_bytes, seconds, directory)
    limit = seconds + _SPARE_SECONDS
    deadline = time.monotonic() + limit
    with child_process(command, cwd=directory, env=os.environ | fio.environment) as child:

        def goes_on() -> bool:
            if child.poll():
                raise _ended(child.returncode, *child.communicate())
            if child.returncode is None and time.monotonic() > deadline:
                raise CurveTimeoutError(f"fio did not end within {limit:.0f} s.")
            return child.returncode is None

        yield goes_on


def _prepare(fio: Fio, job: Job, size_bytes: int, seconds: float, directory: Path) -> list[str]:
    """Writes the job file; gives the command."""
    for old in directory.glob("log_*.log"):
        old.unlink()
    file = directory / f"{job.name}.fio"
    file.write_text(job_file(job, fio.volumes, size_bytes, seconds))
    return [str(fio.program), "--output-format=json", str(file)]


def _ended(code: int, output: str, errors: str) -> CurveError:
    lines = [line.strip() for line in (errors.strip() or output.strip()).splitlines()]
    return CurveError(f"fio ended with {code}: {' | '.join(lines[-3:])}")


def _read(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:
        return ""


def parse(output: str, iops_log: str = "", latency_log: str = "") -> FioResult:
    """Reads fio's JSON, which may follow other output, and its two logs."""
    try:
        document = json.loads(output[output.index("{") :])
        jobs = document["jobs"]
        job = jobs[0]
        if error := next((one["error"] for one in jobs if one["error"]), 0):
            raise CurveError(f"fio saw an I/O error: {os.strerror(error)}.")
        return _result(document, job, iops_log, latency_log)
    except (ValueError, KeyError, IndexError, TypeError) as error:
        raise InternalError(
            f"The output of fio cannot be read: {error!r}.", "Another version of fio?"
        ) from None


def _result(document: Any, job: Any, iops_log: str, latency_log: str) -> FioResult:
    directions = {
        name: _measures(job[name])
        for name in ("read", "write")
        if job.get(name, {}).get("total_ios")
    }
    if not directions:
        raise ValueError("no I/O was done")
    whole = job.get("mixed") or next(iter(job[name] for name in directions))
    runtime_ns = int(whole["runtime"] * 1e6)
    rates = _entries(iops_log)
    # fio itself goes on until all is detached, and mostly does not log the last window.
    end_ns = int(document["timestamp_ms"]) * 1_000_000
    if rates:
        end_ns = min(end_ns, (rates[0][0] - WINDOW_MS) * 1_000_000 + runtime_ns)
    begin_ns = end_ns - runtime_ns
    series = _series(rates, _entries(latency_log), begin_ns // 1_000_000)
    measures = _measures(whole)
    if sync_ns := job.get("sync", {}).get("lat_ns", {}).get("mean"):
        measures["sync_mean_us"] = sync_ns / 1e3
    return FioResult(
        measures=measures,
        directions=directions if len(directions) > 1 else {},
        series=series,
        ios=int(whole["total_ios"]),
        user_bytes=int(whole["io_bytes"]),
        written_bytes=int(job["write"]["io_bytes"]),
        begin_ns=begin_ns,
        end_ns=end_ns,
    )


def _measures(part: Any) -> dict[str, float]:
    latency = part["lat_ns"]
    found = {
        "iops": float(part["iops"]),
        "mib_per_second": float(part["bw_bytes"]) / 1024**2,
        "mean_us": float(latency["mean"]) / 1e3,
    }
    for key, name in _PERCENTILES.items():
        if key in latency.get("percentile", {}):
            found[f"{name}_us"] = latency["percentile"][key] / 1e3
    found["max_us"] = float(latency["max"]) / 1e3
    return found


def _entries(log: str) -> list[tuple[int, float]]:
    """Lines "epoch ms, value, ..." in the order of time; one for each window, job and direction."""
    lines = (line.split(",") for line in log.splitlines())
    return sorted((int(x[0]), float(x[1])) for x in lines if x[1:] and x[0].strip().isdigit())


def _series(
    rates: list[tuple[int, float]], latencies: list[tuple[int, float]], begin_ms: int
) -> list[tuple[float, float, float]]:
    """See FioResult. A window in which no I/O ended is in no log, and gets the rate 0."""

    def window(at_ms: int) -> int:
        return round((at_ms - begin_ms) / WINDOW_MS)

    iops: dict[int, float] = defaultdict(float)
    longest: dict[int, float] = defaultdict(float)
    for at, rate in rates:
        iops[window(at)] += rate
    for at, latency_ns in latencies:
        longest[window(at)] = max(longest[window(at)], latency_ns / 1000)
    for (before, _), (after, _) in pairwise(rates):
        if after - before > 1.5 * WINDOW_MS:  # not just a little late
            iops |= dict.fromkeys(range(window(before) + 1, window(after)), 0.0)
    return [(n * WINDOW_MS / 1000, iops[n], longest[n]) for n in sorted(iops)]
