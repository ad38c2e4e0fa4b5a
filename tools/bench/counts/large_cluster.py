"""Gives a new local cluster the state of large_state.py.

    python tools/bench/counts/large_cluster.py DIRECTORY VOLUMES [--metaservers 3] [--save FILE]

The cluster is left stopped, and `curve up --dir DIRECTORY` starts it. It belongs to the
installation of that Python, which may be release 0.3.0. Its one chunkserver knows nothing of the
claims until they are used, so the built snapshots can be listed and deleted, but not read.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from curve_py._native.checksum import crc32c
from curve_py.client import Cluster
from curve_py.local.cluster import ClusterDirectory, LocalCluster  # 0.3.0 has both here too
from curve_py.local.processes import clean_environment
from metaserver.domain.state_file import restore

from bench.counts.large_state import SNAPSHOTS, state_lines

STEP_SECONDS = 900.0
_POINTER = struct.Struct("<IIQQQI")  # the head of the file `snapshot`


class LargeCluster:
    """Its metaservers run as probed_metaserver.py. Every method may block."""

    def __init__(self, directory: Path, metaservers: int = 1, store_bytes: int = 1 << 30) -> None:
        self.directory = ClusterDirectory(directory)
        self.local = LocalCluster(self.directory, 64, STEP_SECONDS)
        self.directory.make()
        self.description = self.local.describe(metaservers, 1, store_bytes)
        self.names = [each.name for each in self.description.metaservers]
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self._path = directory

    def build(self, volumes: int, snapshots: int = SNAPSHOTS) -> bytes:
        """Founds the cluster, stops it, and replaces its state file, which it returns."""
        try:
            self.start("--bootstrap")
            with Cluster.connect(self._path) as cluster:  # the servers agree on their features
                cluster.volumes().create("lone", "1GiB")
                cluster.snapshots().create(["lone@first"])
            self._until(
                lambda: len({self.probe(n, "write")["snapshot_index"] for n in self.names}) == 1
            )
        finally:
            self.stop()
        small = restore([self.state_file(self.names[0]).read_bytes()])
        state = b"".join(state_lines(small, volumes, snapshots))
        for name in self.names:
            self.state_file(name).write_bytes(state)
            pointer = self.directory.data_dir(name) / "snapshot"
            old = pointer.read_bytes()
            head = _POINTER.pack(*_POINTER.unpack_from(old)[:4], len(state), crc32c(state))
            new = head + old[_POINTER.size : -4]
            pointer.write_bytes(new + struct.pack("<I", crc32c(new)))
        return state

    def start(self, *flags: str) -> None:
        """Starts what does not run, and returns when the cluster serves."""
        for name in self.names:
            if name not in self.processes:
                self._spawn(name, *flags)
        self.local.start_missing(self.description)
        self.local.wait_ready(self.description, lambda *_: None)

    def load(self, name: str) -> float:
        """Starts one metaserver. Returns the CPU seconds in which it loads its state."""
        self._spawn(name)
        self._until(lambda: self.probe(name)["snapshot_index"])
        return self.probe(name)["cpu_seconds_since_run"]

    def stop(self) -> None:
        self.local.stop(self.description)
        while self.processes:
            self.processes.popitem()[1].wait()

    def state_file(self, name: str) -> Path:
        data = self.directory.data_dir(name)
        return data / f"state-{_POINTER.unpack_from((data / 'snapshot').read_bytes())[2]}"

    def probe(self, name: str, order: str = "") -> dict[str, Any]:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(STEP_SECONDS)
            connection.connect(str(self._path / f"{name}.probe"))
            connection.sendall(f"{order}\n".encode())
            with connection.makefile() as answer:
                return json.load(answer)

    def _spawn(self, name: str, *flags: str) -> None:
        program = [sys.executable, Path(__file__).with_name("probed_metaserver.py")]
        arguments = [self._path / f"{name}.probe", "--config", self.directory.config_file(name)]
        with open(self.directory.log_file(name), "ab") as log:
            self.processes[name] = subprocess.Popen(
                [*program, *arguments, *flags],
                stdout=log,
                stderr=log,
                env=clean_environment(),
                start_new_session=True,
            )
            self.local.processes.record(name, self.processes[name].pid, log.tell())

    def _until(self, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + STEP_SECONDS
        while time.monotonic() < deadline:
            for name, process in self.processes.items():
                if process.poll() is not None:
                    raise RuntimeError(f"{name} exited: {self.local.processes.last_words(name)}")
            with contextlib.suppress(FileNotFoundError, ConnectionRefusedError):  # no probe yet
                if condition():
                    return
            time.sleep(0.2)
        raise TimeoutError(f"The metaservers were not ready after {STEP_SECONDS:.0f} s.")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("directory", type=Path)
    parser.add_argument("volumes", type=int)
    parser.add_argument("--snapshots", type=int, default=SNAPSHOTS, help="of each volume")
    parser.add_argument("--metaservers", type=int, default=1)
    parser.add_argument("--save", type=Path, help="a file for a copy of the state")
    given = parser.parse_args()
    if given.directory.exists():
        parser.error(f"{given.directory} exists; name a new directory")
    cluster = LargeCluster(given.directory.absolute(), given.metaservers)
    state = cluster.build(given.volumes, given.snapshots)
    if given.save:
        given.save.write_bytes(state)


if __name__ == "__main__":
    main()
