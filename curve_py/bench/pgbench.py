"""PostgreSQL under pgbench on ext4 on a Curve device, beside the same on the local disk.

Both servers have default settings, so each commit waits for its WAL to be durable. The device needs
root, which PostgreSQL refuses, so PostgreSQL runs in a user namespace in which root has another
name. It listens only on a socket in a private directory. May block. Main thread.
"""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from curve_py.base import clock
from curve_py.bench import fio
from curve_py.bench.ending import child_process, output_of, run_program
from curve_py.bench.file_system import mounted_ext4
from curve_py.bench.measure import Settings
from curve_py.bench.observer import Observer
from curve_py.bench.paths import choose_path, find_program
from curve_py.bench.report import Result, Sample
from curve_py.bench.space import CHUNKSERVERS
from curve_py.bench.suites import EXT4, LOCAL, IoPath
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.errors import (
    ConfigError,
    CurveError,
    CurveTimeoutError,
    InternalError,
    UnsupportedError,
)

CLIENTS = 8
_SCALE = 10  # 150 MB, and more branches than clients, which would otherwise wait for row locks
_VOLUME_BYTES_MIN = 2 * 1024**3  # PostgreSQL's WAL grows to 1 GiB
_RUNS, _SECONDS, _WARM_SECONDS = 5, 5, 2
_STEP_SECONDS = 300.0
_AS_NOBODY = ("unshare", "--map-user=65534", "--map-group=65534")


class Database:
    """One PostgreSQL server with pgbench's tables."""

    def __init__(self, programs: Path, parent: Path, sockets: str) -> None:
        self._programs = programs
        self._sockets = sockets
        self._environment = {"PATH": os.environ.get("PATH", os.defpath), "PGHOST": sockets}
        self._environment |= {"PGDATABASE": "postgres", "PGDATA": str(parent / "postgres")}

    def _command(self, program: str, *words: str) -> list[str]:
        return [*_AS_NOBODY, str(self._programs / program), *words]

    def _run(self, *words: str, seconds: float = 0) -> str:
        return output_of(self._command(*words), seconds + _STEP_SECONDS, env=self._environment)

    @contextlib.contextmanager
    def serving(self, *settings: str) -> Iterator[Database]:
        self._run("initdb", "--no-sync")
        # The server's log is a pipe that is read only at the end, so it must stay short.
        options = ("-k", self._sockets, "--listen_addresses=", "--log_min_messages=fatal")
        command = self._command("postgres", *options, *settings)
        with child_process(command, env=self._environment) as server:
            try:
                self._wait_ready(server)
                self._run("pgbench", "--initialize", "--quiet", f"--scale={_SCALE}")
                self._run("psql", "--no-psqlrc", "--command=CHECKPOINT")
                yield self
            finally:
                server.send_signal(signal.SIGQUIT)  # stops its children, and skips the checkpoint
                with contextlib.suppress(subprocess.TimeoutExpired):
                    server.wait(_STEP_SECONDS)

    def _wait_ready(self, server: subprocess.Popen[str]) -> None:
        probe = self._command("pg_isready")
        for _ in clock.attempts(_STEP_SECONDS, 0.1):
            if not run_program(probe, _STEP_SECONDS, env=self._environment).returncode:
                return
            if server.poll() is not None:
                raise CurveError(f"PostgreSQL did not start: {server.communicate()[1].strip()}")
        raise CurveTimeoutError(f"PostgreSQL did not start within {_STEP_SECONDS:g} s.")

    def account_files(self) -> list[Path]:
        """The files of the accounts and their index, which are nearly all of the data."""
        query = "SELECT pg_relation_filepath(oid) FROM pg_class WHERE relname ~ '^pgbench_accounts'"
        names = self._run("psql", "--no-psqlrc", "--tuples-only", f"--command={query}").split()
        return [Path(self._environment["PGDATA"], name) for name in names]

    def measure(self, seconds: int) -> dict[str, float]:
        options = (f"--client={CLIENTS}", f"--time={seconds}", "--protocol=prepared", "--no-vacuum")
        output = self._run("pgbench", *options, seconds=seconds)
        rate = re.search(r"^tps = ([0-9.]+)", output, re.MULTILINE)
        latency = re.search(r"^latency average = ([0-9.]+) ms", output, re.MULTILINE)
        if not (rate and latency):
            raise InternalError(f"The output of pgbench cannot be read: {output!r}.")
        return {"tps": float(rate[1]), "mean_us": 1000 * float(latency[1])}


def find_programs() -> Path:
    packaged = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres"), reverse=True)
    candidates: list[Path | str] = ["build/bin/postgres", "postgres", *packaged]
    remedy = "Install it, start with tools/bench/run, which fetches it"
    try:
        return find_program("CURVE_POSTGRES", candidates, "PostgreSQL", remedy).resolve().parent
    except ConfigError as error:
        raise UnsupportedError(str(error)) from None


def run(observer: Observer, settings: Settings) -> Result:
    """Raises UnsupportedError without PostgreSQL or root, and CurveError."""
    programs, path = find_programs(), choose_path(IoPath.DEVICE)
    runs, seconds = settings.runs or _RUNS, round(settings.seconds or _SECONDS)
    size_bytes = max(settings.volume_bytes or 0, _VOLUME_BYTES_MIN)
    result = Result("", "", "", [], {LOCAL: []}, options={"path": EXT4, "seconds": seconds})
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(temporary_cluster(observer, CHUNKSERVERS, 2 * size_bytes))
        system = CurveSystem(cluster, path)
        work = system.directory
        volumes = stack.enter_context(system.volumes(1, size_bytes))
        reached = stack.enter_context(system.reach(volumes, ""))
        fio.run(reached, fio.fill_job(), size_bytes, 0, work)
        mount = stack.enter_context(mounted_ext4(reached.devices[0], work))
        on_curve, on_disk = (
            stack.enter_context(Database(programs, parent, tempfile.mkdtemp(dir=work)).serving())
            for parent in (mount, work)
        )

        def measure(database: Database, length: int) -> dict[str, float]:
            measures = database.measure(length)
            os.sync()  # both share a disk, so neither may leave work for the other's run
            if settings.drain:
                system.wait_drained()
            return measures

        for database in (on_curve, on_disk):
            measure(database, _WARM_SECONDS)
        for number in range(runs):
            observer.note(f"pgbench, run {number + 1} of {runs}")
            result.runs.append(Sample(measure(on_curve, seconds), device_type=reached.device_type))
            result.beside[LOCAL].append(Sample(measure(on_disk, seconds)))
    return result
