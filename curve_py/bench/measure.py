"""Runs the jobs of a suite on a system, beside its baselines, in turns (A B A B). May block.

Owns: the order. Volumes are filled once and drained, each side warms up once, and a run that wrote
is followed by the draining of what it left, which is measured too; so every run begins alike.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from curve_py.bench import fio
from curve_py.bench.budget import Recorder
from curve_py.bench.file_system import filled_file, mounted_ext4
from curve_py.bench.floor import Floor
from curve_py.bench.host import Usage, Watch, thread_cpu_seconds
from curve_py.bench.network import Network
from curve_py.bench.report import Result, Sample, summarise
from curve_py.bench.space import share, volume_counts
from curve_py.bench.suites import (
    BACKFILLED,
    ENGINE,
    EXT4,
    FLOOR,
    LOCAL,
    RELEASE,
    STOLEN,
    IoPath,
    Job,
    Limit,
    Suite,
)
from curve_py.bench.systems import System
from curve_py.errors import UnsupportedError

_BEFORE_SECONDS = 1.0  # The machine's background load is measured for this long.
_WARM_SECONDS = 2.0
_THREAD_SHARE_MIN = 0.05  # The report leaves out threads below this share of the busiest one.
_FILE_SHARE = 8  # a job on a file uses an eighth of the volume
Groups = dict[int, list[str]]  # the names of filled volumes, by their count
ThreadTimes = dict[str, dict[int, float]]  # processor seconds by role and thread id
Note = Callable[[str], None]
Progress = Callable[[str, int, int], None]


@dataclass(slots=True)
class Settings:
    runs: int | None = None
    seconds: float | None = None
    volume_bytes: int | None = None
    drain: bool = True  # wait until the logs are empty
    budget: bool = False  # say where processor time goes
    limits: list[tuple[str, Limit]] = field(default_factory=list)  # given by the caller
    path: IoPath = IoPath.ENGINE  # the path of every job that names no export
    against: Path | None = None  # the checkout of another version
    network: Network | None = None  # The stores' hosts are in this network. None means loopback.

    def volume_of(self, suite: Suite) -> int:
        return self.volume_bytes or suite.volume_bytes

    def limits_for(self, name: str, own: Sequence[Limit]) -> list[Limit]:
        """Returns the limits of a job or scenario. A given limit overrides its own."""
        given = [limit for job, limit in self.limits if job == name]
        return [x for x in own if not any(x.same_figure(y) for y in given)] + given


@dataclass(frozen=True, slots=True)
class Side:
    """A target on which a job runs."""

    system: System | None  # None for the local disk
    reach: Callable[[], contextlib.AbstractContextManager[fio.Fio]]  # entered for each run
    size_bytes: int  # the size of each volume or file

    @staticmethod
    def of_volumes(
        system: System, names: list[str], export: str, size_bytes: int, *, shared: bool = False
    ) -> Side:
        return Side(system, lambda: system.reach(names, export, shared=shared), size_bytes)

    def drain(self, settings: Settings) -> None:
        if self.system and settings.drain:
            self.system.wait_drained()


@dataclass(slots=True)
class Bench:
    """One system, measured suite by suite."""

    system: System
    floor: Floor | None
    work: Path  # for job files and logs
    settings: Settings
    note: Note
    progress: Progress
    release: System | None = None  # another version, which runs every job too

    def suite(self, suite: Suite, finished: Callable[[Result], None]) -> None:
        """Calls `finished` after each job. Raises CurveError."""
        with contextlib.ExitStack() as stack:
            groups = self._filled(stack, self.system, suite)
            theirs = self._filled(stack, self.release, suite) if self.release else {}
            for number, job in enumerate(suite.jobs):
                self.progress(f"{suite.name}: jobs", number, len(suite.jobs))
                try:
                    finished(self._job(suite, job, groups, theirs))
                except UnsupportedError as error:
                    self.note(f"{job.title}: not measured. {error}")
                    finished(without_runs(suite, job, self.settings))
            self.progress(f"{suite.name}: jobs", len(suite.jobs), len(suite.jobs))

    def _filled(self, stack: contextlib.ExitStack, system: System, suite: Suite) -> Groups:
        groups = {}
        for count in volume_counts(suite):
            size_bytes = share(self.settings.volume_of(suite), count)
            groups[count] = stack.enter_context(system.volumes(count, size_bytes))
            self.note(f"{suite.name}: filling {count} x {size_bytes / 1024**2:.0f} MiB")
            for name in groups[count]:
                with system.reach([name], "") as reached:
                    fio.run(reached, fio.fill_job(), size_bytes, 0, self.work)
        if self.settings.drain:
            system.wait_drained()
        return groups

    def _job(self, suite: Suite, job: Job, groups: Groups, theirs: Groups) -> Result:
        size = self.settings.volume_of(suite)
        runs = self.settings.runs or job.runs or suite.runs
        seconds = self.settings.seconds or job.seconds or suite.seconds
        path = job.export or self.settings.path
        if job.copies > 1 and not job.export and path == IoPath.NBD:
            raise UnsupportedError(
                f"It has numjobs={job.copies}, but an NBD export serves one connection at a time.",
                "Run as root with --through device, or raise iodepth instead.",
            )
        has_baseline = job.beside == ENGINE
        if has_baseline and job.export and self.settings.path != IoPath.ENGINE:
            has_baseline = False
            self.note(f"{job.title}: there is no baseline without Curve's fio engine.")
        result = Result(suite.name, job.name, job.title, [])
        result.options = {
            "rw": job.options["rw"],
            "block_bytes": job.block_bytes,
            "depth": job.depth,
            "volumes": job.volumes,
            "volume_bytes": share(size, job.volumes),
            "export": job.export,
            "path": str(path),
            "seconds": seconds,
            "fio": job.options,
        }
        warm_seconds = min(_WARM_SECONDS, seconds)
        if self.floor and job.floor:
            self.floor.run(job, warm_seconds)
        elif self.floor and not job.beside:
            self.note(f"{job.title}: there is no floor for rw={job.options['rw']}.")
        with contextlib.ExitStack() as stack:
            own = self._side(stack, self.system, groups, job, size)
            others = {}
            if self.release:
                others[RELEASE] = self._side(stack, self.release, theirs, job, size)
            if has_baseline:
                others[ENGINE] = Side.of_volumes(self.system, groups[1], "", share(size, 1))
            if job.beside == LOCAL:
                file = filled_file(self.work, own.size_bytes, self.work)
                others[LOCAL] = Side(None, lambda: contextlib.nullcontext(file), own.size_bytes)
            for side in (*others.values(), own):
                self._warm(side, job, warm_seconds)
            for number in range(runs):
                result.runs.append(self._fio(own, job, seconds))
                for name, side in others.items():
                    result.beside.setdefault(name, []).append(self._fio(side, job, seconds))
                if self.floor and job.floor:
                    sample = self._floor(self.floor, job, job.floor_seconds or seconds)
                    result.beside.setdefault(FLOOR, []).append(sample)
                self.note(f"{job.title}, run {number + 1} of {runs}: {_words(result)}")
        summarise(result, self.settings.limits_for(job.name, job.limits))
        return result

    def _side(
        self, stack: contextlib.ExitStack, system: System, groups: Groups, job: Job, size: int
    ) -> Side:
        """A file system stays mounted for all runs of its job."""
        names = groups[job.volumes]
        if job.export != EXT4:
            size = share(size, job.volumes)
            return Side.of_volumes(system, names, job.export, size, shared=job.shared)
        device = stack.enter_context(system.reach(names, IoPath.DEVICE, shared=job.shared))
        mount = stack.enter_context(mounted_ext4(device.devices[0], self.work))
        file_bytes = share(size, _FILE_SHARE)
        file = filled_file(mount, file_bytes, self.work, device.servers, device.device_type)
        return Side(system, lambda: contextlib.nullcontext(file), file_bytes)

    def _warm(self, side: Side, job: Job, seconds: float) -> None:
        with side.reach() as reached:
            fio.run(reached, job, side.size_bytes, seconds, self.work)
        side.drain(self.settings)

    def _fio(self, side: Side, job: Job, seconds: float) -> Sample:
        return measure_run(side, job, seconds, self.work, self.settings)

    def _floor(self, floor: Floor, job: Job, seconds: float) -> Sample:
        recorder = _recorder(self.work, self.settings)
        with Watch(self.system.directory) as watch:
            before_ns = time.time_ns()
            time.sleep(_BEFORE_SECONDS)
            quiet_ns = time.time_ns()
            with recorder.recording() if recorder else contextlib.nullcontext():
                measures, operations, lasted = floor.run(job, seconds)
                end_ns = time.time_ns()
        beside = watch.between(before_ns, quiet_ns)
        begin_ns = end_ns - int(lasted * 1e9)
        during = watch.between(begin_ns, end_ns)
        spent = _cpu(during, beside, int(operations))["cpu_us_per_io"]
        measures |= {"cpu_us_per_io": spent, "cpu_drained_us_per_io": spent}
        measures["cpu_us_per_mib"] = spent * 1024**2 / job.block_bytes
        measures[STOLEN] = during.stolen_percent()
        budget = recorder.between(begin_ns, end_ns, int(operations)) if recorder else {}
        return Sample(measures, budget=budget)


def measure_run(side: Side, job: Job, seconds: float, work: Path, settings: Settings) -> Sample:
    """Runs fio once, until the size is done if `seconds` is 0. `work` is on the stores' disk."""
    system, recorder = side.system, _recorder(work, settings)
    backfilled_before = system.backfilled_bytes() if system else 0.0
    with side.reach() as reached, Watch(system.directory if system else work) as watch:
        servers = (system.processes() if system else {}) | {"export": list(reached.servers)}
        for role, pids in servers.items():
            watch.follow(role, *pids)
        begin_ns = time.time_ns()
        time.sleep(_BEFORE_SECONDS)
        quiet_ns = time.time_ns()
        threads_before = _thread_times(servers)
        with recorder.recording() if recorder else contextlib.nullcontext():
            done = fio.run(
                reached,
                job,
                side.size_bytes,
                seconds,
                work,
                lambda pid: watch.follow("client", pid),
            )
        threads = _busy_threads(threads_before, _thread_times(servers), done.ios)
        left = system.undrained_bytes() if system else None
        drain_ns = time.time_ns()
        if job.writes:
            side.drain(settings)
        end_ns = time.time_ns()
    beside = watch.between(begin_ns, quiet_ns)
    during = watch.between(done.begin_ns, done.end_ns)
    measures = done.measures | _cpu(during, beside, done.ios)
    measures["cpu_us_per_mib"] = measures["cpu_us_per_io"] * done.ios * 1024**2 / done.user_bytes
    if system:
        measures[BACKFILLED] = system.backfilled_bytes() - backfilled_before
    if done.written_bytes and settings.drain:
        drain = watch.between(drain_ns, end_ns)
        whole = watch.between(done.begin_ns, end_ns)
        measures |= _drained(drain, whole, beside, done, left, measures["cpu_us_per_io"])
    budget = recorder.between(done.begin_ns, done.end_ns, done.ios) if recorder else {}
    return Sample(
        measures,
        done.directions,
        done.series,
        budget=budget,
        device_type=reached.device_type,
        threads=threads,
    )


def _thread_times(servers: dict[str, list[int]]) -> ThreadTimes:
    return {role: thread_cpu_seconds(pids) for role, pids in servers.items()}


def _busy_threads(before: ThreadTimes, after: ThreadTimes, ios: int) -> dict[str, list[float]]:
    spent = sorted(
        (
            (1e6 * (seconds - before[role].get(thread, 0.0)) / max(ios, 1), role)
            for role, threads in after.items()
            for thread, seconds in threads.items()
        ),
        reverse=True,
    )
    busy: dict[str, list[float]] = {}
    for us, role in spent:
        if us > _THREAD_SHARE_MIN * spent[0][0]:
            busy.setdefault(role, []).append(us)
    return busy


def _recorder(work: Path, settings: Settings) -> Recorder | None:
    return Recorder(work / "perf.data") if settings.budget else None


def without_runs(suite: Suite, job: Job, settings: Settings) -> Result:
    """Returns the result of a job that did not run, whose limits therefore count as not kept."""
    result = Result(suite.name, job.name, job.title, [])
    summarise(result, settings.limits_for(job.name, job.limits))
    return result


def _cpu(during: Usage, beside: Usage, ios: int) -> dict[str, float]:
    """Microseconds per I/O: of the machine, less what others did just before; of each role."""
    if not ios:
        return {}
    other = beside.others()
    found = {"cpu_us_per_io": _less(during, other) * 1e6 / ios, "other_cpu_percent": 100 * other}
    found[STOLEN] = during.stolen_percent()
    for role, seconds in sorted(during.roles.items()):
        found[f"{role}_cpu_us_per_io"] = seconds * 1e6 / ios
    if during.roles:
        found["processes_cpu_us_per_io"] = sum(during.roles.values()) * 1e6 / ios
    return found


def _less(usage: Usage, other_per_second: float) -> float:
    return max(usage.cpu_seconds - other_per_second * usage.seconds, 0.0)


def _drained(
    drain: Usage,
    whole: Usage,
    beside: Usage,
    done: fio.FioResult,
    left: float | None,
    cpu_us_per_io: float,
) -> dict[str, float]:
    """Measures what a run left in the WALs, and the bytes written from its first I/O to the end of
    the flush. The measure `device` counts only the writes of the storage processes, and `disk`
    counts all writes, including those of the file system and of other programs.
    """
    given = sum(whole.role_bytes.get(role, 0.0) for role in ("chunkserver", "osd"))
    found = {}
    if whole.disk_bytes is not None:
        found["disk_bytes_per_byte"] = whole.disk_bytes / done.written_bytes
    if given:
        found["device_bytes_per_byte"] = given / done.written_bytes
    if left is not None:
        cost = _less(drain, beside.others())
        found |= {
            "wal_left_bytes": left,
            "drain_seconds": drain.seconds if left else 0.0,
            "drain_cpu_seconds": cost,
            "cpu_drained_us_per_io": cpu_us_per_io + cost * 1e6 / done.ios,
        }
    return found


def _words(result: Result) -> str:
    """The last run of each side, in a few words."""
    sides = [("", result.runs)]
    for base, side in result.beside.items():  # ENGINE takes the path of the run, whichever it is
        sides.append(("baseline " if base == ENGINE else f"{base} ", side))
    large = result.options["block_bytes"] >= 1024**2
    words = []
    for title, samples in sides:
        m = samples[-1].measures
        rate = f"{m['mib_per_second']:.0f} MiB/s" if large else f"{m['iops']:.0f} IOPS"
        words.append(f"{title}{rate}, {m['mean_us']:.0f} us")
    return "; ".join(words)
