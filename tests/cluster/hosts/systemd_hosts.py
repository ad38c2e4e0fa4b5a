"""Hosts with a real systemd as PID 1, in private namespaces, on a network that leads nowhere."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import subprocess
import sys
import uuid
from pathlib import Path

from harness.wait import eventually

from curve_py.linux.programs import run_program

ENVIRONMENT = {
    "PATH": "/opt/curve-venv/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
    "PYTHONPATH": os.environ.get("PYTHONPATH", ""),
    "HOME": "/var/lib/root",
}
VERIFIED_IO = shlex.join(["python", "-c", Path(__file__).with_name("verified_io.py").read_text()])
REINSTALL = (
    "systemctl stop 'curve-*' && userdel curve && useradd --system another && rm -r /etc/curve "
    "/var/lib/curve-* /etc/systemd/system/curve-* /etc/systemd/system/*.wants/curve-*"
)
# A security update does the same. The host's root is an overlay, so only it sees the change.
REPLACE_LIBRARY = "f=$(readlink -f /usr/lib/*/liburing.so.2) && cp $f $f.new && mv $f.new $f"


def own_cgroup():
    """The directory of this process in the cgroup2 hierarchy; None if it is not writable."""
    mounts = run_program("findmnt", "-nt", "cgroup2", "-o", "TARGET", check=False).stdout.split()
    below = Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
    return Path(mounts[0], below) if mounts and os.access(Path(mounts[0], below), os.W_OK) else None


class SystemdHost:
    """host<number> at 10.0.0.<number>. The `switch` is the host that has the network's bridge."""

    def __init__(self, directory, number, disks, switch=None, root="/"):
        directory.mkdir()
        self.disks, self._number, self._switch = disks, number, switch or self
        self.address = f"10.0.0.{number}"
        self._cgroup = own_cgroup() / f"curve-test-{uuid.uuid4()}"
        self._cgroup.mkdir()
        enter = ["sh", "-c", 'echo $$ >"$0" && exec "$@"', self._cgroup / "cgroup.procs"]
        unshare = ["setpriv", "--pdeathsig=KILL", "unshare", "-mpuinC", "--kill-child"]
        boot = [
            Path(__file__).with_name("boot-host"),
            directory,
            f"host{number}",
            sys.prefix,
            root,
            *disks,
        ]
        self._process = subprocess.Popen([*enter, *unshare, *boot], stdin=subprocess.DEVNULL)

    def connect(self):
        self.pid = eventually(self._booted_pid)
        self.root = Path(f"/proc/{self.pid}/root")
        if self._switch is self:
            self.run("ip link add eth0 address 02:00:00:00:00:01 type bridge")
        else:
            port = f"port{self._number}"
            link = f"ip link add {port} up master eth0 type veth peer name eth0 netns {self.pid}"
            run_program("nsenter", "-t", self._switch.pid, "-n", *link.split())
        self.run(f"ip addr add {self.address}/24 dev eth0 && ip link set eth0 up")
        self.run("ip route add default dev eth0")

    def _booted_pid(self):
        assert self._process.poll() is None
        found = run_program("pgrep", "-xP", str(self._process.pid), "systemd", check=False)
        pid = found.stdout.strip()
        return pid and os.path.exists(f"/proc/{pid}/root/run/systemd/private") and pid

    def spawn(self, script):
        command = ["nsenter", "-t", self.pid, "--all", "sh", "-c", script]
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        return subprocess.Popen(command, env=ENVIRONMENT, text=True, **pipes)

    def run(self, script, code=0):
        """Returns the standard output, or of a failure the standard error."""
        process = self.spawn(script)
        output, errors = process.communicate()
        print(f"host{self._number}# {script}\n{errors}{output[:2000]}")
        assert process.returncode == code, self.spawn("journalctl -n 40").communicate()[0]
        return errors if code else output

    def curve(self, words):
        return json.loads(self.run(f"curve {words} --json"))

    def close(self):
        self._process.kill()
        self._process.wait()
        eventually(self._remove_cgroup)

    def _remove_cgroup(self):
        with contextlib.suppress(OSError):
            for path, _, _ in os.walk(self._cgroup, topdown=False):
                os.rmdir(path)
        return not self._cgroup.exists()


def healthy(host):
    def findings():
        return json.loads(host.spawn("curve health --json").communicate()[0])["findings"]

    eventually(findings, "a cluster without findings", holds=lambda found: not found, seconds=240)


def metaservers(host):
    listed = host.curve("metaserver list")["metaservers"]
    assert all(each["is_up"] and each["state"] == "voter" for each in listed), listed
    return {each["grpc_address"].partition(":")[0]: each["node_id"] for each in listed}
