"""File systems that a test mounts below a server, to make its disk fail or fill. They need root."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from harness.faults import MIB
from harness.paths import TESTS
from harness.wait import eventually


class BadDisk:
    """A mounted fault_fs, over a directory beside it."""

    def __init__(self, mount: Path, work: Path) -> None:
        self.mount, self._control = mount, work / "control"
        backing = work / "backing"
        backing.mkdir(parents=True)
        mount.mkdir(parents=True, exist_ok=True)
        program = [sys.executable, str(TESTS / "faults" / "fault_fs.py")]
        with open(work / "log", "wb") as log:
            self._process = subprocess.Popen(
                [*program, str(backing), str(mount), str(self._control)], stdout=log, stderr=log
            )
        eventually(
            lambda: os.path.ismount(mount) or self._process.poll() is not None, "it is mounted"
        )
        if self._process.poll() is not None:
            raise OSError((work / "log").read_text())

    def order(self, **what: Any) -> dict[str, int]:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self._control))
            with connection.makefile("rwb") as file:
                file.write(json.dumps(what).encode() + b"\n")
                file.flush()
                answer: dict[str, int] = json.loads(file.readline())
                return answer

    def close(self) -> None:
        subprocess.run(["umount", "--lazy", str(self.mount)], check=False)
        self._process.send_signal(signal.SIGTERM)
        try:
            self._process.wait(20)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()


class SmallDisk:
    """A mounted file system, and what fills it."""

    def __init__(self, work: Path, mount: Path, size: int, kind: str = "ext4") -> None:
        self.mount, image = mount, work / "image"
        self._filler = mount / "filler"
        with open(image, "wb") as file:
            file.truncate(size)
        mount.mkdir(parents=True, exist_ok=True)
        for command in (
            [f"mkfs.{kind}", "-q", *(["-m", "0"] if kind == "ext4" else []), str(image)],
            ["mount", "-o", "loop", str(image), str(mount)],
        ):
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            if done.returncode != 0:
                pytest.skip(f"no right to mount a file system: {done.stderr}")

    def fill(self) -> None:
        """To the last byte. ext4 frees a block when it merges extents, so one pass may not do."""
        eventually(self._take_free_blocks, "the file system is full", holds=lambda left: left == 0)

    def _take_free_blocks(self) -> int:
        """Returns how many are left."""
        with open(self._filler, "ab", buffering=0) as file:
            for size in (MIB, 4096, 1):
                try:
                    while True:
                        file.write(b"f" * size)
                except OSError:
                    pass
            os.fsync(file.fileno())
        return os.statvfs(self.mount).f_bavail

    def free(self) -> None:
        self._filler.unlink(missing_ok=True)

    def close(self) -> None:
        subprocess.run(["umount", "--lazy", str(self.mount)], check=False)
