"""What is measured: a cluster of this machine, or another system that a file describes. May block.

Owns: volumes for a benchmark (made, and removed at the end), how fio reaches them, which processes
do the work, and what a store still has to drain.
"""

from __future__ import annotations

import contextlib
import os
import time
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from curve_py.base import clock
from curve_py.bench.ending import output_of
from curve_py.bench.fio import Fio
from curve_py.bench.paths import open_path
from curve_py.bench.suites import IoPath
from curve_py.client import Cluster
from curve_py.client.access.keys import own_name
from curve_py.client.core import calls
from curve_py.errors import (
    CurveTimeoutError,
    InvalidError,
    NotFoundError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.local.cluster import LocalCluster, service_names
from curve_py.parsing.user_files import read_json

_COMMAND_SECONDS = 300.0
_DRAIN_SECONDS = 600.0
_POLL_SECONDS = 0.5


class System(Protocol):
    name: str

    @property
    def directory(self) -> Path:
        """A directory on the disk of the stores."""

    def processes(self) -> dict[str, list[int]]:
        """Returns the pids of the system's processes, by role."""

    @contextlib.contextmanager
    def volumes(self, count: int, size_bytes: int) -> Iterator[list[str]]:
        """Creates volumes, and removes them afterwards."""

    @contextlib.contextmanager
    def reach(self, volumes: Sequence[str], export: str, *, shared: bool = False) -> Iterator[Fio]:
        """Lets fio reach the volumes. `export` is an IoPath, or "" for the path of the run."""

    def undrained_bytes(self) -> float | None:
        """Returns the bytes that wait in the WALs of all stores, or None if that is unknown."""

    def backfilled_bytes(self) -> float:
        """What all stores have received by backfill since they started; 0 if that is not known."""

    def wait_drained(self) -> None: ...


def parse_gauge(text: str, name: str) -> float:
    """Reads a gauge from the text of /metrics. Raises UnavailableError if it is missing."""
    for line in text.splitlines():
        if line.startswith(f"{name} "):
            return float(line.split()[1])
    raise UnavailableError(f"There is no figure {name} in the metrics.")


@dataclass(slots=True)
class CurveSystem:
    """A cluster that runs on this machine."""

    local: LocalCluster
    path: IoPath = IoPath.ENGINE
    name: str = "curve"
    _numbers: Iterator[int] = field(default_factory=lambda: iter(range(1, 1_000_000)))

    @property
    def directory(self) -> Path:
        return self.local.directory.path

    def processes(self) -> dict[str, list[int]]:
        found: dict[str, list[int]] = {}
        for name in service_names(self.local.directory.load()):
            pid = self.local.processes.pid(name)
            if pid is not None:
                found.setdefault(name.rpartition("-")[0], []).append(pid)
        return found

    @contextlib.contextmanager
    def volumes(self, count: int, size_bytes: int) -> Iterator[list[str]]:
        with Cluster.connect(self.directory) as cluster:
            stem = calls.run(cluster.client, own_name(f"bench-{os.getpid()}"))
            names = [f"{stem}-{next(self._numbers)}" for _ in range(count)]
            try:
                for name in names:
                    cluster.volumes().create(name, size_bytes)
                yield names
            finally:
                for name in names:
                    with contextlib.suppress(NotFoundError):
                        cluster.volumes().delete(name, force=True, skip_trash=True)

    @contextlib.contextmanager
    def reach(self, volumes: Sequence[str], export: str, *, shared: bool = False) -> Iterator[Fio]:
        with open_path(IoPath(export or self.path), self.local.directory, volumes, shared) as fio:
            yield fio

    def metrics(self, name: str) -> list[float]:
        """One figure of every chunkserver. Raises UnavailableError."""
        found = []
        for chunkserver in self.local.directory.load().chunkservers:
            url = f"http://{chunkserver.http_address}/metrics"
            try:
                with urllib.request.urlopen(url, timeout=10) as answer:
                    text = answer.read().decode()
            except OSError as error:
                raise UnavailableError(f"{chunkserver.name} does not answer: {error}.") from None
            if "\ncurve_chunkserver_out_of_service 1" in text:
                raise UnavailableError(
                    f"{chunkserver.name} has closed its store, because its disk hangs or fails.",
                    "Check the disk, and run the benchmark on an idle machine.",
                )
            found.append(parse_gauge(text, f"curve_chunkserver_{name}"))
        return found

    def undrained_bytes(self) -> float | None:
        return sum(self.metrics("wal_undrained_bytes"))

    def backfilled_bytes(self) -> float:
        return sum(self.metrics("sync_bytes_total"))

    def wait_drained(self) -> None:
        """Every store moves what it has in its log to its place by itself, soon after the last
        write. Raises CurveTimeoutError.
        """
        if not clock.poll(lambda: not self.undrained_bytes(), _DRAIN_SECONDS, _POLL_SECONDS):
            raise CurveTimeoutError(f"The logs did not drain within {_DRAIN_SECONDS:g} s.")


class OtherSystem:
    """A system that a file describes (tools/bench/peers): volumes are made by commands, fio's
    options for one are given, and which processes do the work.
    """

    def __init__(self, file: Path) -> None:
        try:
            content: dict[str, Any] = read_json(file)
            self.name = str(content["name"])
            self._directory = Path(content["directory"])
            self._fio = Path(content["fio"])
            self._options = [str(option) for option in content["options"]]
            self._create = [str(word) for word in content["create"]]
            self._remove = [str(word) for word in content["remove"]]
            self._capacity_bytes = float(content.get("capacity_bytes", "inf"))
            self._environment = {str(k): str(v) for k, v in content["environment"].items()}
            self._processes = {
                str(role): [int(pid) for pid in pids] for role, pids in content["processes"].items()
            }
        except OSError as error:
            raise NotFoundError(f"{file} cannot be read: {error.strerror}.") from None
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise InvalidError(f"{file} does not describe a system: {error!r}.") from None

    @property
    def directory(self) -> Path:
        return self._directory

    def processes(self) -> dict[str, list[int]]:
        return {role: list(pids) for role, pids in self._processes.items()}

    @contextlib.contextmanager
    def volumes(self, count: int, size_bytes: int) -> Iterator[list[str]]:
        if count * size_bytes > self._capacity_bytes:  # a full system may wait for ever
            raise InvalidError(
                f"{self.name} has no room for {count * size_bytes / 1024**3:.1f} GiB of volumes.",
                "Make its stores larger, or give a smaller --volume-size.",
            )
        names = [f"bench-{number}" for number in range(count)]
        made = []
        try:
            for name in names:
                self._command(self._create, name, size_bytes)
                made.append(name)
            yield names
        finally:
            for name in made:
                self._command(self._remove, name, size_bytes)

    def _command(self, words: list[str], volume: str, size_bytes: int) -> None:
        mib = str(-(-size_bytes // 1024**2))
        filled = [word.replace("{volume}", volume).replace("{mib}", mib) for word in words]
        output_of(filled, _COMMAND_SECONDS, env=os.environ | self._environment)

    @contextlib.contextmanager
    def reach(self, volumes: Sequence[str], export: str, *, shared: bool = False) -> Iterator[Fio]:
        if export:
            raise UnsupportedError(f"{self.name} is not measured through {export}.")
        if shared:
            raise UnsupportedError(f"{self.name} is not measured with shared attachments.")
        options = [[o.replace("{volume}", name) for o in self._options] for name in volumes]
        yield Fio(self._fio, options, self._environment)

    def undrained_bytes(self) -> float | None:
        return None

    def backfilled_bytes(self) -> float:
        return 0.0

    def wait_drained(self) -> None:
        time.sleep(1.0)  # nothing tells when it has
