"""A machine of the test bed: a set of namespaces whose first process keeps daemons running.

`Machine` is the view from outside. init.py is the first process inside. When that
process dies, the kernel kills all others of the machine and drops its mounts and network devices.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from harness.kubernetes.bed import cgroups, programs
from harness.kubernetes.bed.cache import CACHE
from harness.kubernetes.bed.commands import BedError, Word, eventually_on_bed
from harness.paths import TESTS

STATE = CACHE / "state"  # of the running bed
LOGS = CACHE / "log"  # kept until the next bed starts
KUBECONFIG = STATE / "admin.conf"
SETTINGS = STATE / "settings.json"

_STOP_SECONDS_MAX = 120


def _start_time(pid: int) -> str | None:
    """Tells a process from a later one with the same id. None if the process has exited."""
    try:
        state, *fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return None
    return None if state == "Z" else fields[18]


@dataclass(frozen=True)
class Machine:
    number: int  # 0 is the control plane

    @property
    def name(self) -> str:
        return f"node{self.number}" if self.number else "control"

    @property
    def directory(self) -> Path:
        return STATE / self.name

    @property
    def pid(self) -> int | None:
        """The id of the first process, or None if the machine is not running."""
        try:
            pid, start_time = (self.directory / "pid").read_text().split()
        except FileNotFoundError:
            return None
        return int(pid) if _start_time(int(pid)) == start_time else None

    def enter(self, *namespaces: str) -> list[Word]:
        """Returns the words that run a command in these namespaces of the machine."""
        if not (pid := self.pid):
            raise BedError(f"{self.name} is not running; start the bed with tools/kubernetes up")
        return ["nsenter", f"--target={pid}", *(f"--{namespace}" for namespace in namespaces)]

    def start(self, nodes: int, ip_family: str) -> None:
        self.directory.mkdir(parents=True)
        own_cgroups = cgroups.directories(self.name) if self.number else []
        (self.directory / "cgroups").write_text("".join(f"{path}\n" for path in own_cgroups))
        command = [sys.executable, "-m", "harness.kubernetes.bed.init"]
        command += [str(self.number), str(nodes), ip_family]
        settings = {
            "PYTHONPATH": str(TESTS),
            "CURVE_KUBERNETES_DIR": str(CACHE),
            "HOME": str(self.directory),
        }
        with (LOGS / f"{self.name}.log").open("w") as log:
            # With --fork the machine is no child of ours, and outlives this process.
            subprocess.run(
                ["setsid", "--fork", *command],
                cwd=self.directory,
                env=programs.environment() | settings,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                check=True,
            )
        eventually_on_bed(
            lambda: self.pid, f"{self.name} to start (see {LOGS})", seconds=60, pause_seconds=0.1
        )

    def record_pid(self, pid: int) -> None:
        (self.directory / "pid.new").write_text(f"{pid} {_start_time(pid)}")
        (self.directory / "pid.new").rename(self.directory / "pid")

    def cgroups(self) -> list[Path]:
        record = self.directory / "cgroups"
        return [Path(line) for line in record.read_text().splitlines()] if record.exists() else []

    def signal(self, number: signal.Signals) -> None:
        if pid := self.pid:
            os.kill(pid, number)

    def wait_until_stopped(self) -> None:
        if not (pid := self.pid):
            return
        try:
            process = os.pidfd_open(pid)
        except ProcessLookupError:
            return
        exited, _, _ = select.select([process], [], [], _STOP_SECONDS_MAX)
        os.close(process)
        if not exited:
            raise BedError(f"a process of {self.name} (first process {pid}) is stuck in the kernel")
