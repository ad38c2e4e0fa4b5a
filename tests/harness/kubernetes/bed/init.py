"""The first process of a machine: `python -m harness.kubernetes.bed.init NUMBER NODES IP_FAMILY`.

It creates the machine's namespaces, sets the machine up, and restarts daemons that exit, as an init
system would. On SIGTERM it kills all other processes of the machine and exits.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NoReturn

from harness.kubernetes.bed import cgroups, control_plane, network, node
from harness.kubernetes.bed.cache import CACHE, CHECKOUT
from harness.kubernetes.bed.commands import Word, eventually_on_bed, run
from harness.kubernetes.bed.machine import LOGS, Machine

# The CLONE_NEW* flags of the mount, cgroup, UTS, IPC, PID and network namespaces.
_NAMESPACES = 0x00020000 | 0x02000000 | 0x04000000 | 0x08000000 | 0x20000000 | 0x40000000


def _become_first_process(machine: Machine) -> None:
    """Forks into new namespaces. Only the child returns."""
    cgroups.enter(machine.cgroups())
    if ctypes.CDLL(None, use_errno=True).unshare(_NAMESPACES) != 0:
        sys.exit(f"cannot create namespaces: {os.strerror(ctypes.get_errno())}")
    if child := os.fork():
        machine.record_pid(child)
        os._exit(0)
    signal.signal(signal.SIGTERM, _shut_down)
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "proc", "proc", "/proc")
    socket.sethostname(machine.name)


def _release_foreign_mounts() -> None:
    """Unmounts our copies of other programs' short-lived mounts, which would keep those busy."""
    needed = (CACHE, CHECKOUT, Path(sys.prefix))
    for line in Path("/proc/self/mounts").read_text().splitlines():
        source, target, kind, *_ = line.split()
        is_short_lived = source.startswith("/dev/loop") or kind.startswith(("fuse", "nsfs"))
        if is_short_lived and not any(path.is_relative_to(target) for path in needed):
            run("umount", "--lazy", "--no-canonicalize", target, check=False)


def _shut_down(*_: object) -> NoReturn:
    """Lets all other processes exit while this one still holds the machine's mounts.

    The last process to leave a mount namespace unmounts its file systems. If that were Curve's
    agent, it would wait for writes that only it can serve.
    """
    with contextlib.suppress(ProcessLookupError, ChildProcessError):
        os.kill(-1, signal.SIGKILL)  # from process 1: the others of this PID namespace
        while True:
            os.wait()
    os._exit(0)


def _supervise(machine: Machine, daemons: Mapping[str, Sequence[Word]]) -> NoReturn:
    running: dict[int, tuple[str, subprocess.Popen[bytes]]] = {}

    def start(name: str) -> None:
        with (LOGS / f"{machine.name}-{name}.log").open("a") as log:
            process = subprocess.Popen(list(map(str, daemons[name])), stdout=log, stderr=log)
        running[process.pid] = (name, process)

    for name in daemons:
        start(name)
    while True:
        pid, status = os.wait()  # also reaps the orphans of containers
        if pid in running:
            name, process = running.pop(pid)
            process.returncode = os.waitstatus_to_exitcode(status)
            print(f"{name} exited with {process.returncode}; restarting it", flush=True)
            time.sleep(2)
            start(name)


def main() -> None:
    machine, nodes = Machine(int(sys.argv[1])), int(sys.argv[2])
    families = network.IP_FAMILIES[sys.argv[3]]
    _become_first_process(machine)
    assert os.getpid() == 1
    _release_foreign_mounts()
    for name, value in network.SYSCTLS.items():
        with contextlib.suppress(FileNotFoundError):  # a kernel without IPv6
            Path("/proc/sys", name).write_text(value)
    if machine.number:
        eventually_on_bed(
            lambda: run("ip", "link", "show", "eth0"),
            "the link to the bridge",
            seconds=600,
            pause_seconds=0.2,
        )
    run("ip", "-batch", "-", stdin=network.ip_commands(machine.number, nodes, families))
    os.environ["GOGC"] = "200"  # memory is less scarce than CPU time
    daemons = node.set_up(machine, families) if machine.number else control_plane.set_up(families)
    _supervise(machine, daemons)


if __name__ == "__main__":
    main()
