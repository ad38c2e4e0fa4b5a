"""fio in the guest: it writes each block once in random order, and then verifies all of them.

Each run has its own pattern, which includes the offset. A lost write therefore cannot hide behind
the data of an earlier run.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable

from vm.common import programs
from vm.common.remote import eventually_in_guest
from vm.nvme.initiator import MIB, Disk, Initiator

_LOG, _REPORT = "/run/fio.log", "/run/fio.json"


class Fio:
    """Starts to write at once."""

    def __init__(self, host: Initiator, path: str, size_bytes: int, *options: str) -> None:
        self._host = host
        self._size_bytes = size_bytes
        self._command = ["fio", "--name=load", f"--filename={path}", f"--size={size_bytes}"]
        self._command += ["--ioengine=libaio", "--direct=1", "--iodepth=32", "--rw=randwrite"]
        self._command += ["--verify=pattern", f"--verify_pattern=0x{os.urandom(8).hex()}%o"]
        self._command += ["--verify_fatal=1", "--verify_state_save=0", "--end_fsync=1"]
        self._command += ["--output-format=json", f"--output={_REPORT}", *options]
        self._start()

    def _start(self, *options: str) -> None:
        self._host.guest.call(programs.start, "fio", [*self._command, *options], _LOG)

    def is_running(self) -> bool:
        return self._host.guest.call(programs.is_running, "fio")

    def finish(self) -> float:
        """Checks that all data was verified. Returns the seconds that the slowest write took."""
        assert self._host.guest.call(programs.wait, "fio") == 0, self._host.read(_LOG)[-3000:]
        report = self._host.read(_REPORT)
        (job,) = json.loads(report[report.index("{") :])["jobs"]
        assert (job["error"], job["read"]["io_bytes"]) == (0, self._size_bytes)
        return job["write"]["lat_ns"]["max"] / 1e9

    def verify_again(self) -> None:
        self._start("--verify_only")
        self.finish()


def write_through(disk: Disk, fault: Callable[[], object], what: str, *options: str) -> None:
    """Causes a fault while fio writes, and prints the pause."""
    before, size_bytes = disk.written_bytes(), 64 * MIB
    fio = Fio(disk.host, disk.path, size_bytes, *(options or ["--bssplit=4k/70:16k/15:64k/15"]))
    eventually_in_guest(
        lambda: disk.written_bytes() > before + MIB or not fio.is_running(),
        "writes",
        pause_seconds=0.1,
    )
    fault()
    written_bytes = disk.written_bytes() - before
    print(f"\n{what}: the slowest write took {fio.finish():.1f} s")
    assert written_bytes < size_bytes, "the fault came after the last write"
