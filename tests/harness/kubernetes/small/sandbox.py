"""The network, mount and PID namespaces of one bed, and the processes and hosts in them.

The first process exits when its standard input closes, and the kernel then removes everything else,
even if the test was killed. The network has no link to the outside. Any thread.
"""

from __future__ import annotations

import contextlib
import ctypes
import ipaddress
import itertools
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

from harness.kubernetes.bed.commands import BedError, run

ROUTER = "10.77.0.1"
SERVICES = "10.78.0.0/24"
DEVICES = "/run/dev"  # the /dev of containers, which has no disks
PATH = f"{sys.prefix}/bin:/usr/sbin:/usr/bin:/sbin:/bin"

# /proc stays that of the test, so it tells a process the id under which the test can signal it.
_SAY_PID = 'read -r pid _ </proc/self/stat; echo "$pid"; read -r _; exec "$@" >&2'
_SET_UP = f"""
mount -t tmpfs none /run; mkdir -p /run/root /run/netns {DEVICES}/shm
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/fd /dev/std* {DEVICES}
[ ! -e /dev/fuse ] || cp -a /dev/fuse {DEVICES}
ip link set lo up; ip address add {ROUTER}/32 dev lo; ip route add blackhole 10.77.0.0/16
echo 1 >/proc/sys/net/ipv4/ip_forward
"""
_libc = ctypes.CDLL(None, use_errno=True)


class Process:
    """A command behind a prefix that forks, such as `unshare --fork`. Signals reach the command."""

    def __init__(self, prefix, command, log: Path, environment=None):
        with log.open("a") as output:
            self._outer = subprocess.Popen(
                [*prefix, "sh", "-c", _SAY_PID, "sh", *map(str, command)],
                env={"PATH": PATH, **(environment or {})},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=output,
                bufsize=0,
            )
        with self._outer.stdout as said:
            self.pid = int(said.readline() or 0)
        if not self.pid:
            self._outer.wait()
            raise BedError(f"{prefix[0]} failed; the bed needs root: {log.read_text()[-500:]}")
        self._handle = os.fdopen(os.pidfd_open(self.pid), "rb", buffering=0)
        self._was_killed = False
        self._outer.stdin.write(b"\n")

    def exit_code(self) -> int | None:
        if (code := self._outer.poll()) is None:
            return None
        return 137 if self._was_killed else 128 - code if code < 0 else code

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError, ValueError):  # it has exited
            signal.pidfd_send_signal(self._handle.fileno(), number)
            self._was_killed |= number == signal.SIGKILL

    def kill(self):
        self.signal(signal.SIGKILL)
        self._outer.wait()
        self._outer.stdin.close()
        self._handle.close()


class Sandbox:
    def __init__(self, directory: Path):
        self.directory = directory
        self.logs = directory / "logs"
        self.logs.mkdir(parents=True)
        unshare = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child"]
        reaper = ["env", "--ignore-signal=CHLD", "cat"]
        self._first = Process(unshare, reaper, self.logs / "sandbox.log")
        self.prefix = ["nsenter", f"--target={self._first.pid}", "--net", "--mount", "--pid"]
        self.host_numbers = itertools.count(1)
        self.shell(_SET_UP)

    def shell(self, script):
        return run(*self.prefix, "sh", "-ec", script, environment={"PATH": PATH})

    def connect(self, address, timeout_seconds, _source=None) -> socket.socket:
        """Like `socket.create_connection`, from the bed's router."""
        with (
            open("/proc/thread-self/ns/net") as outside,
            open(f"/proc/{self._first.pid}/ns/net") as inside,
        ):
            _enter(inside)
            try:
                return socket.create_connection(address, timeout_seconds)
            finally:
                _enter(outside)

    def close(self):
        self._first.kill()


def _enter(namespace):
    if _libc.setns(namespace.fileno(), 0):
        raise OSError(ctypes.get_errno(), f"cannot enter {namespace.name}")


class Host:
    """A network namespace with a new address. It also takes over the addresses of `services`."""

    def __init__(self, sandbox: Sandbox, services=()):
        number = next(sandbox.host_numbers)
        self._sandbox, self._name = sandbox, f"host{number}"
        self.address = str(ipaddress.ip_address(ROUTER) + number)
        self.prefix = [*sandbox.prefix, "nsenter", f"--net=/run/netns/{self._name}"]
        name, addresses = self._name, [self.address, *services]
        outside = [
            f"netns add {name}",
            f"link add {name} up type veth peer name eth0 netns {name}",
            *(f"route replace {each} dev {name}" for each in addresses),
        ]
        inside = [
            "link set lo up",
            "link set eth0 up",
            *(f"address add {each}/32 dev eth0" for each in addresses),
            f"route add default via {ROUTER} dev eth0 onlink src {self.address}",
        ]
        for prefix, lines in ((sandbox.prefix, outside), (self.prefix, inside)):
            run(*prefix, "ip", "-batch", "-", stdin="\n".join(lines))

    def remove(self):
        """From now on, packets to its address vanish."""
        self._sandbox.shell(f"ip link delete {self._name}; ip netns delete {self._name}")
