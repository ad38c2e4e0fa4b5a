"""An emulated machine that boots the disk of build-image, with QEMU's monitor and a root shell."""

from __future__ import annotations

import json
import re
import socket
import subprocess
import tempfile
from pathlib import Path

from harness.wait import eventually
from vm.agent_run import WITHOUT_CMPXCHG16B

SECONDS = 600


def memory_size(mib):
    """Returns a size for QEMU's options that is no multiple of 256 KiB.

    With such a multiple, QEMU 7.2 misses writes of an emulated processor during a migration, so the
    guest can arrive with stale pages. That happens without any disk too.
    """
    return f"{mib * 1024 + 8}K"


def connect(path):
    connection = socket.socket(socket.AF_UNIX)
    eventually(lambda: connection.connect(str(path)) is None, retry_on=OSError)
    connection.settimeout(SECONDS)
    return connection.makefile("rw", errors="replace")


class Machine:
    """`disk` is the value of QEMU's -drive, without its id and interface, or None."""

    def __init__(self, log, disk, *options, memory_mib=384):
        self._folder = tempfile.TemporaryDirectory(prefix="curve-vm-")
        self.migration_address = f"unix:{self._folder.name}/migration"
        monitor, shell = (Path(self._folder.name, name) for name in ("monitor", "shell"))
        command = ["qemu-system-x86_64", "-nodefaults", "-display", "none", "-cpu", "max"]
        command += WITHOUT_CMPXCHG16B
        command += ["-m", memory_size(memory_mib), "-qmp", f"unix:{monitor},server=on,wait=off"]
        command += ["-serial", f"file:{log}", "-serial", f"unix:{shell},server=on"]
        if disk:
            command += ["-drive", f"{disk},id=disk,if=none"]
            command += ["-device", "virtio-blk,drive=disk,bootindex=0"]
        self.process = subprocess.Popen([*command, *options], stdin=subprocess.DEVNULL)
        self._shell = connect(shell)
        self._monitor = connect(monitor)
        self._monitor.readline()
        self.ask("qmp_capabilities")

    def ask(self, command, **arguments):
        print(
            json.dumps({"execute": command, "arguments": arguments}), file=self._monitor, flush=True
        )
        while "event" in (answer := json.loads(self._monitor.readline())):
            pass
        assert "return" in answer, answer
        return answer["return"]

    def wait_for_boot(self):
        self._read_until("READY")

    def run(self, script):
        """Returns what the script prints. It must succeed."""
        print(f"(\n{script}\n) </dev/null; echo STATUS $?", file=self._shell, flush=True)
        output, status = self._read_until(r"STATUS (\d+)")
        print(f"guest# {script}\n{output[-3000:]}")
        assert status[1] == "0", output[-3000:]
        return output

    def reboot(self):
        print("systemctl reboot", file=self._shell, flush=True)
        self.wait_for_boot()

    def begin_migration(self, target):
        """`target` was started with `-incoming defer`."""
        target.ask("migrate-incoming", uri=target.migration_address)
        self.ask("migrate", uri=target.migration_address)

    def finish_migration(self, target):
        def status():
            return self.ask("query-migrate")["status"]

        ended = eventually(status, holds=lambda s: s in ("completed", "failed"), seconds=SECONDS)
        assert ended == "completed"
        eventually(lambda: target.ask("query-status")["running"])
        self.close()

    def close(self):
        self.process.kill()
        self.process.wait()
        self._folder.cleanup()

    def _read_until(self, pattern):
        output = ""
        while line := self._shell.readline():
            if found := re.search(pattern, line):
                return output + line[: found.start()], found
            output += line
        raise AssertionError(f"the machine has ended: {output}")
