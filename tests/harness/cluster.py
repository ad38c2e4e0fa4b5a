"""The one way in which tests start real metaservers and chunkservers: `RunningCluster`.

It drives the product's `LocalCluster` in one directory. `up` does that through the command line,
as a user would. `start` does it in the test's process, so that a test can first change the
settings, or the way in which processes start. `spawn` starts one server with the test's own flags.
Nothing here asserts a time; limits only end a test that would hang.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from curve_py.bench.failover import wait_caught_up
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.discovery.directory import ClusterDirectory, Description
from curve_py.errors import CurveError
from curve_py.local.cluster import COPYSETS, LocalCluster, service_names
from curve_py.local.processes import clean_environment, console_script
from curve_py.parsing.sizes import parse_size
from curve_py.proto import meta_pb2 as pb
from harness import wait
from harness.programs.command_line import run_curve
from harness.programs.exits import kill_and_wait
from harness.programs.pauses import send_signal
from harness.wait import eventually

# A new store writes its whole WAL, which by default has at least 256 MiB.
_SMALL_STORE_BYTES, _SMALL_WAL = 2 << 30, "64MiB"


class RunningCluster:
    """One cluster directory and its processes. Creating the object starts nothing."""

    store_size = "512MiB"
    command_seconds = 150.0

    def __init__(self, directory: Path, store_size: str = "", copysets: int = COPYSETS) -> None:
        """`copysets` is the size of the pool that `start` creates."""
        self.directory = directory
        self.store_size = store_size or self.store_size
        self.local = LocalCluster(ClusterDirectory(directory), copysets)
        wait.clusters.add(self)

    # --- The command line -------------------------------------------------------------------------

    def curve(self, *arguments: str) -> dict[str, Any]:
        """The JSON of one command, which must not fail."""
        done = self.run(*arguments)
        assert done.returncode == 0, done.stderr
        answer: dict[str, Any] = json.loads(done.stdout)
        return answer

    def run(
        self, *arguments: str, json: bool = True, prefix: Sequence[str] = ()
    ) -> subprocess.CompletedProcess[str]:
        """`prefix` is a command to run it with."""
        options = ["--json"] if json else []
        variables = {"CURVE_DIR": self.directory}
        return run_curve(
            *arguments, *options, variables=variables, prefix=prefix, seconds=self.command_seconds
        )

    def up(self, *arguments: str) -> dict[str, Any]:
        has_size = any(str(each).startswith("--store-size") for each in arguments)
        return self.curve("up", *["--store-size", self.store_size] * (not has_size), *arguments)

    # --- Starting and stopping in the test's process ----------------------------------------------

    def describe(
        self, metaservers: int | None = None, chunkservers: int | None = None
    ) -> Description:
        """Writes the configuration files of a new cluster, or of further chunkservers."""
        known = self.names if self.local.directory.exists else []
        description = self.local.describe(metaservers, chunkservers, parse_size(self.store_size))
        for each in description.chunkservers:
            if each.name not in known and each.store_bytes <= _SMALL_STORE_BYTES:
                self.configure(each.name, wal_bytes=_SMALL_WAL)
        return description

    def configure(self, name: str, **settings: Any) -> None:
        """Changes a server's settings for its next start. None restores a setting's default."""
        file = self.local.directory.config_file(name)
        text = file.read_text()
        for key, value in settings.items():
            text = re.sub(rf"^{key} = .*\n", "", text, count=1, flags=re.MULTILINE)
            if value is not None:
                text = f"{key} = {json.dumps(value)}\n{text}"
        file.write_text(text)

    def start(self, metaservers: int | None = None, chunkservers: int | None = None) -> None:
        """Starts the servers that do not run, and returns when the cluster serves. The counts are
        for a new cluster.
        """
        if not self.local.directory.exists:
            self.describe(metaservers, chunkservers)
        with self.local.locked():
            description = self.description
            self.local.start_missing(description)
            self.local.wait_ready(description, lambda *_: None)

    def launch(self, *names: str) -> None:
        """Starts only these servers. It does not wait, since they may have to wait for others."""
        description = self.description
        some = {
            kind: [each for each in getattr(description, kind) if each.name in names]
            for kind in ("metaservers", "chunkservers")
        }
        self.local.start_missing(replace(description, **some))

    def spawn(self, name: str, *flags: str) -> subprocess.Popen[bytes]:
        """Starts a server with exactly these flags. The caller can read its exit status."""
        program = console_script(f"curve-{name.partition('-')[0]}")
        with open(self.local.directory.log_file(name), "ab") as log:
            log_bytes = log.tell()
            process = subprocess.Popen(
                [program, "--config", self.local.directory.config_file(name), *flags],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                env=clean_environment(),
                start_new_session=True,  # as `curve up` does; Linux shares the CPU by session
            )
        self.local.processes.record(name, process.pid, log_bytes)
        return process

    def stop(self, *names: str) -> None:
        """Stops these servers in order, or all servers."""
        if names:
            self.local.processes.stop(names)
        elif self.local.directory.exists:
            self.local.stop(self.description)

    def remove(self) -> None:
        """Stops everything and gives the space back."""
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)

    # --- Waiting ----------------------------------------------------------------------------------

    def settled(self) -> str:
        """Waits until the preferred metaserver leads and has heard every store. Returns its name.

        Any metaserver may win an election, but the one with the lowest node id takes over a few
        seconds later. A new leader has no heartbeats and no record of earlier decisions, so a test
        that looks once at such things calls this first. Only servers that run count; without the
        preferred metaserver, any leader will do.
        """
        description = self.description
        preferred = min(description.metaservers, key=lambda each: each.node_id).name

        def look() -> tuple[str, list[str]]:
            """The leader, and the reasons why the cluster has not settled."""
            nodes = {
                each.name: client.ask(each.grpc_address, "GetNodeStatus", pb.GetNodeStatusRequest())
                for each in description.metaservers
                if self.runs(each.name)
            }
            name = next((n for n, node in nodes.items() if node.role == pb.NODE_ROLE_LEADER), "")
            if not name or (preferred in nodes and name != preferred):
                return name, [f"{preferred} does not lead"]
            # The leader begins a new term before it brings in a member that has started late.
            reasons = [
                f"{other} has not joined the leader's term"
                for other, node in nodes.items()
                if not node.cluster_id or node.term != nodes[name].term
            ]
            request = pb.ListChunkserversRequest()
            stores = client.ask(nodes[name].grpc_address, "ListChunkservers", request).chunkservers
            heard = {each.pid for each in stores if each.state == pb.CHUNKSERVER_STATE_UP}
            for each in description.chunkservers:
                if (pid := self.local.processes.pid(each.name)) and pid not in heard:
                    reasons.append(f"{each.name} has not been heard")
            return name, reasons

        with self.local.client(description) as client:
            leader, _ = eventually(
                look, "a settled cluster", holds=lambda seen: not seen[1], retry_on=CurveError
            )
        return leader

    def caught_up(self) -> None:
        with self.connect() as cluster:
            wait_caught_up(cluster.client, reports=1)

    # --- Faults -----------------------------------------------------------------------------------

    def crash(self, *names: str) -> None:
        """Kills servers that must be running, all at once, and waits until they have exited."""
        kill_and_wait(*map(self.pid, names))

    def signal(self, name: str, number: int) -> None:
        send_signal(self.pid(name), number)

    def signal_workers(self, number: int) -> list[int]:
        """The workers are the children of this cluster's metaservers. Returns their pids."""
        parents = {self.local.processes.pid(each.name) for each in self.description.metaservers}
        found = []
        for stat in Path("/proc").glob("[0-9]*/stat"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                is_child = int(stat.read_bytes().rpartition(b")")[2].split()[1]) in parents
                if is_child and b"worker" in stat.with_name("cmdline").read_bytes():
                    send_signal(int(stat.parent.name), number)
                    found.append(int(stat.parent.name))
        return found

    def lose_metaservers(self) -> None:
        """Kills all metaservers and deletes their data."""
        names = [each.name for each in self.description.metaservers]
        self.crash(*filter(self.runs, names))
        for name in names:
            shutil.rmtree(self.local.directory.data_dir(name))

    # --- Looking ----------------------------------------------------------------------------------

    @property
    def description(self) -> Description:
        return self.local.directory.load()

    @property
    def names(self) -> list[str]:
        return service_names(self.description)

    def runs(self, name: str) -> bool:
        return self.local.processes.pid(name) is not None

    def pid(self, name: str) -> int:
        pid = self.local.processes.pid(name)
        assert pid is not None, f"{name} does not run: {self.local.processes.last_words(name)}"
        return pid

    def pids(self, prefix: str = "") -> dict[str, int]:
        """Name -> pid of what runs, by the records that `curve up` wrote."""
        found = {}
        for record in (self.directory / "run").glob(f"{prefix}*.pid"):
            found[record.stem] = int(json.loads(record.read_text())["pid"])
        return found

    def all_run(self) -> None:
        for name in self.names:
            self.pid(name)

    def running_logs(self) -> list[Path]:
        """The logs of all services, also of those that have exited, if any service runs."""
        if not any(map(self.runs, self.pids())):
            return []
        return sorted(self.directory.glob("log/*.log"))

    def connect(self) -> Cluster:
        return Cluster.connect(self.directory)

    def metaserver_leader(self) -> str:
        with self.connect() as cluster:
            address = cluster.status().leader_address
        return next(m.name for m in self.description.metaservers if m.grpc_address == address)

    def chunkserver(self, cluster: Cluster, name: str) -> ChunkserverInfo:
        """Starts no command, so it is cheap enough to call in a polling loop."""
        described = self.description.chunkservers
        address = next(c.data_address for c in described if c.name == name)
        return next(c for c in cluster.chunkservers() if c.data_address == address)


class NumberedServers:
    """A cluster's servers of one role, numbered from 0, for tests that start each by hand."""

    def __init__(self, cluster: RunningCluster, role: str) -> None:
        self.cluster = cluster
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self._role = role

    def name(self, number: int) -> str:
        return f"{self._role}-{number + 1}"

    def config(self, number: int) -> Path:
        return self.cluster.local.directory.config_file(self.name(number))

    def data(self, number: int) -> Path:
        return self.cluster.local.directory.data_dir(self.name(number))

    def log(self, number: int) -> Path:
        return self.cluster.local.directory.log_file(self.name(number))

    def start(self, number: int, *flags: str) -> None:
        self.processes[number] = self.cluster.spawn(self.name(number), *flags)

    def kill(self, number: int, how: int = signal.SIGKILL) -> int:
        """Returns the exit status."""
        process = self.processes.pop(number)
        process.send_signal(how)
        return process.wait(60)

    def kill_all(self) -> None:
        for number in list(self.processes):
            self.kill(number)


def processes_of(directory: Path) -> list[int]:
    """Whoever has the directory in its command line."""
    found = []
    for entry in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if os.fsencode(directory) in entry.read_bytes():
                found.append(int(entry.parent.name))
    return found
