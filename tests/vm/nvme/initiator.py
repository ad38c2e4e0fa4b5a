"""The guest as an NVMe host: nvme-cli, the kernel's controllers and disks, and the kernel's log.

This code runs on the host, and sends shell commands to the guest.
"""

from __future__ import annotations

import glob
import json
import os
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from vm.common import programs
from vm.common.remote import Remote, eventually_in_guest

from curve_py.records.nvme import RECONNECT_OPTIONS

HOST_ID = "7c0e3d52-94b1-4f0a-8a55-2f6d1b9c4e01"
HOST_NQN = f"nqn.2014-08.org.nvmexpress:uuid:{HOST_ID}"
IDENTITY = f"--hostnqn={HOST_NQN} --hostid={HOST_ID}"
# The emulated guest can stall for longer than the default of 5 s.
KEEP_ALIVE_SECONDS = 30
KEEP_ALIVE = f"--keep-alive-tmo={KEEP_ALIVE_SECONDS}"
DIGESTS = "--hdr-digest --data-digest"
MOUNT = "/var/tmp/mnt"
MIB = 1 << 20

# The drivers report some faults of a target at the level "info", so every line has to be known.
_STORAGE = re.compile(r"nvme|I/O error|EXT4-fs|XFS|JBD2|WARNING|BUG|Oops|blocked for more")
_ROUTINE = (
    r"new ctrl: NQN|Removing ctrl: NQN|creating \d+ I/O queues|mapped [\d/]+ default/read/poll",
    r"will reconnect forever",
    r"qid \d+: (controller )?authenticated",
    r"EXT4-fs \S+ (mounted|unmounting|resizing|resized) filesystem",
    r"XFS \S+ (Mounting|Ending clean mount|Unmounting)",
    r"nvmet(_tcp)?: ",
)
# What the kernel says when a target goes away and comes back.
RECONNECTION = (
    r"starting error recovery|Reconnecting in|Failed reconnect attempt|Successfully reconnected"
    r"|Failed to get ANA log: -4"  # EINTR: the connection ended while the kernel read that log
    r"|failed to connect socket|failed to send request|receive failed|no usable path - requeuing"
    r"|failed nvme_keep_alive_end_io|long keepalive RTT|submit_bio: \d+ callbacks suppressed"
    r"|Property Set error: 880, offset 0x14"  # the shutdown of a controller without a connection
    r"|Failed to configure AEN"  # the test disconnects a path while the kernel still starts it
)


@dataclass(frozen=True)
class Target:
    """A subsystem at one address."""

    address: str
    port: int
    nqn: str

    @property
    def options(self) -> str:
        return f"-t tcp -a {self.address} -s {self.port} {IDENTITY}"


class Initiator:
    def __init__(self, guest: Remote) -> None:
        self.guest = guest
        guest.call(os.putenv, "PATH", os.environ["PATH"])
        self._expected = list(_ROUTINE)
        self._earlier_lines = 0
        self._earlier_lines = len(self.kernel_log())

    def shell(self, script: str) -> str:
        return self.guest.call(programs.shell, script)

    def read(self, path: str) -> str:
        return self.guest.call(Path.read_text, Path(path)).strip()

    def find(self, pattern: str) -> list[str]:
        return sorted(self.guest.call(glob.glob, pattern))

    def json(self, arguments: str) -> Any:
        """The output of an `nvme` command."""
        return json.loads(self.shell(f"nvme {arguments} -o json"))

    def discover(self, target: Target, *options: str) -> set[Target]:
        """The subsystems with namespaces that the discovery service at this address names."""
        records = self.json(f"discover {target.options} {' '.join(options)}")["records"]
        return {
            Target(record["traddr"], int(record["trsvcid"]), record["subnqn"])
            for record in records
            if (record["trtype"], record["subtype"]) == ("tcp", "nvme subsystem")
        }

    def add_path(self, target: Target, *options: str) -> None:
        options = (*RECONNECT_OPTIONS, KEEP_ALIVE, *options)
        self.shell(f"nvme connect {target.options} -n {target.nqn} {' '.join(options)}")

    def connect(self, target: Target, *options: str) -> Disk:
        self.add_path(target, *options)
        return self.disk(target.nqn)

    def disk(self, nqn: str) -> Disk:
        """Waits until the kernel has found the namespace of the subsystem."""

        def names() -> list[str]:
            found = [Path(path).name for path in self.find("/dev/nvme*n1")]
            return [n for n in found if self.read(f"/sys/block/{n}/device/subsysnqn") == nqn]

        (name,) = eventually_in_guest(names, f"the disk of {nqn}")
        return Disk(self, name)

    def disconnect_all(self) -> None:
        self.shell("nvme disconnect-all")
        assert not self.find("/dev/nvme*n1")

    def kernel_log(self) -> list[str]:
        """The lines since this object was created."""
        lines = self.shell("dmesg").splitlines()
        assert "Linux version" in lines[0], "the kernel's log has overflowed; raise log_buf_len"
        return lines[self._earlier_lines :]

    def expect(self, *patterns: str) -> None:
        """Lines of the kernel's log that match are no complaints."""
        self._expected += patterns

    def wait_for_line(self, pattern: str, count: int = 1) -> None:
        self.expect(pattern)
        eventually_in_guest(
            lambda: len(re.findall(pattern, "\n".join(self.kernel_log()))) >= count, pattern
        )

    def complaints(self) -> list[str]:
        lines = filter(_STORAGE.search, self.kernel_log())
        return [line for line in lines if not re.search("|".join(self._expected), line)]


class Disk:
    """The block device of a namespace, with all its paths."""

    def __init__(self, host: Initiator, name: str) -> None:
        self.host = host
        self.name = name
        self.path = f"/dev/{name}"

    def attribute(self, name: str) -> str:
        return self.host.read(f"/sys/block/{self.name}/{name}")

    def size_bytes(self) -> int:
        return int(self.attribute("size")) * 512

    def written_bytes(self) -> int:
        return int(self.attribute("stat").split()[6]) * 512

    def controllers(self) -> list[str]:
        nqn, found = self.attribute("device/subsysnqn"), self.host.find("/sys/class/nvme/*")
        return [Path(path).name for path in found if self.host.read(f"{path}/subsysnqn") == nqn]

    @property
    def controller(self) -> str:
        (name,) = self.controllers()
        return name

    def paths(self) -> dict[str, str]:
        """By the target's IP address: the ANA state, or the controller's if that is not live."""
        states = {}
        for name in self.controllers():
            directory = f"/sys/class/nvme/{name}"
            (address,) = re.findall(r"^traddr=([^,]+)", self.host.read(f"{directory}/address"))
            states[address] = self.host.read(f"{directory}/state")
            if states[address] == "live":
                for path in self.host.find(f"{directory}/nvme*/ana_state"):
                    states[address] = self.host.read(path)
        return states

    def write(self, data: bytes, offset_bytes: int = 0) -> None:
        """Bypasses the page cache, as `read` does."""
        self.host.guest.call(Path.write_bytes, Path("/run/written"), data)
        self.host.shell(
            f"dd if=/run/written of={self.path} bs={len(data)} seek={offset_bytes} "
            "oflag=direct,seek_bytes conv=nocreat,fsync"
        )

    def read(self, size_bytes: int, offset_bytes: int = 0) -> bytes:
        self.host.shell(
            f"dd if={self.path} of=/run/read bs={size_bytes} count=1 skip={offset_bytes} "
            "iflag=direct,skip_bytes"
        )
        return self.host.guest.call(Path.read_bytes, Path("/run/read"))

    def check_round_trip(self) -> None:
        """The last block fits into a command capsule, and the target has to ask for the rest."""
        data = os.urandom(MIB + 4096)
        self.write(data[:MIB])
        self.write(data[MIB:], MIB)
        assert self.read(len(data)) == data
