"""A file system of a disk that fails: a directory seen through FUSE, with faults on command.

    python fault_fs.py DIRECTORY MOUNT CONTROL_SOCKET

What is written is visible at once, and on stable storage after an fsync or when it was written with
O_DSYNC. One JSON object per connection to the control socket: {"fail": ["write", ...]} answers EIO
to these operations (read, write, sync), {"delay_ms": N} makes each of them slow, {"cut": SEED} is a
power cut: every operation fails from now on, and each 4 KiB page that is not stable is kept, lost,
or torn at 512 bytes, as SEED says; {"heal": true} ends all. The answer says how many pages were
dirty, lost and torn, or how many operations have been refused so far.

{"errno": N} beside "fail" answers that error instead. {"hang": true} makes every read, write and
sync wait until the disk is healed.

{"hold_sync": true} prepares a power cut that is certain to lose data: the next sync of a file with
at least two pages that can be torn waits for the cut. The answer's "held" counts such syncs.

Invariant: the files of DIRECTORY hold what a reader sees; `durable` holds, for each page that is
not stable, what a power cut may bring back.
"""

from __future__ import annotations

import errno
import json
import os
import random
import socket
import sys
import threading
import time
from pathlib import Path
from typing import Any

from mfusepy import FUSE, FuseOSError, Operations

PAGE, PART = 4096, 512


class Disk:
    """The faults, and what a power cut may take back. Any thread."""

    def __init__(self) -> None:
        self.lock = threading.Condition()
        self.durable: dict[tuple[str, int], bytes] = {}
        self.failing: set[str] = set()
        self.errno = errno.EIO
        self.answering = threading.Event()
        self.answering.set()
        self.delay_seconds = 0.0
        self.powered = True
        self.refused = 0
        self.holding = False
        self.held = 0  # syncs that are waiting now

    def enter(self, operation: str) -> None:
        """Waits, or raises, as the faults say."""
        self.answering.wait()
        if self.delay_seconds:
            time.sleep(self.delay_seconds)
        if not self.powered or operation in self.failing:
            self.refused += 1
            raise FuseOSError(self.errno)

    def write(self, path: str, handle: int, data: bytes, offset: int, stable: bool) -> int:
        with self.lock:
            self._check_powered()
            pages = range(offset // PAGE, (offset + len(data) + PAGE - 1) // PAGE)
            if not stable:
                before = os.pread(handle, len(pages) * PAGE, pages[0] * PAGE)
                for number, page in enumerate(pages):
                    old = before[number * PAGE : (number + 1) * PAGE]
                    self.durable.setdefault((path, page), old)
            written = os.pwrite(handle, data, offset)
            if stable:
                for page in pages:
                    whole = offset <= page * PAGE and (page + 1) * PAGE <= offset + len(data)
                    if whole or (path, page) not in self.durable:
                        self.durable.pop((path, page), None)
            return written

    def sync(self, path: str) -> None:
        with self.lock:
            if self.holding and len(self._tearable(path)) >= 2:
                self.held += 1
                self.lock.wait_for(lambda: not self.holding)
                self.held -= 1
            self._check_powered()
            for key in [key for key in self.durable if key[0] == path]:
                del self.durable[key]

    def _check_powered(self) -> None:
        """An operation that began before a power cut must not succeed after it."""
        if not self.powered:
            raise FuseOSError(errno.EIO)

    def _changes(self, path: str, page: int) -> dict[int, bytes]:
        """The stable content of the page's changed parts, by offset in the file."""
        with open(path, "rb") as file:
            now = os.pread(file.fileno(), PAGE, page * PAGE)
        old = self.durable[path, page].ljust(len(now), b"\0")[: len(now)]
        return {
            page * PAGE + at: old[at : at + PART]
            for at in range(0, len(now), PART)
            if old[at : at + PART] != now[at : at + PART]
        }

    def _tearable(self, path: str | None = None) -> list[tuple[str, int]]:
        """The pages with two or more changed parts, of one file or of all."""
        return [k for k in self.durable if path in (None, k[0]) and len(self._changes(*k)) >= 2]

    def cut(self, seed: int) -> dict[str, int]:
        """If two pages can be torn, at least one is lost and one is torn."""
        choice, counts = random.Random(seed), {"dirty": 0, "lost": 0, "torn": 0}
        with self.lock:
            self.powered = False
            self._release()
            tearable = self._tearable()
            choice.shuffle(tearable)
            certain = dict(zip(tearable, ("lost", "torn"), strict=False))
            for path, page in self.durable:
                counts["dirty"] += 1
                what = certain.get((path, page)) or choice.choice(("kept", "lost", "torn"))
                changes = list(self._changes(path, page).items())
                if what == "kept" or len(changes) < (2 if what == "torn" else 1):
                    continue
                counts[what] += 1
                if what == "torn":
                    changes = choice.sample(changes, choice.randrange(1, len(changes)))
                with open(path, "r+b") as file:
                    for offset, old in changes:
                        os.pwrite(file.fileno(), old, offset)
            self.durable.clear()
        return counts

    def _release(self) -> None:
        with self.lock:
            self.holding = False
            self.lock.notify_all()

    def command(self, order: dict[str, Any]) -> dict[str, int]:
        if "cut" in order:
            return self.cut(order["cut"])
        if order.get("heal"):
            self.failing, self.delay_seconds, self.powered = set(), 0.0, True
            self.errno = errno.EIO
            self.answering.set()
            self._release()
        if order.get("hang"):
            self.answering.clear()
        self.errno = order.get("errno", self.errno)
        self.holding = order.get("hold_sync", self.holding)
        self.failing = set(order.get("fail", self.failing))
        self.delay_seconds = order.get("delay_ms", self.delay_seconds * 1000) / 1000
        return {"dirty": len(self.durable), "refused": self.refused, "held": self.held}


class FaultFs(Operations):
    """A directory passed through. Thread: any of libfuse's."""

    use_ns = True

    def __init__(self, root: str, disk: Disk) -> None:
        self.root, self.disk = root, disk

    def getattr(self, path: str, fh: Any = None) -> dict[str, Any]:
        found = os.lstat(self.root + path)
        names = ("mode", "nlink", "uid", "gid", "size", "blocks")
        values: dict[str, Any] = {f"st_{name}": getattr(found, f"st_{name}") for name in names}
        for name in ("atime", "mtime", "ctime"):
            values[f"st_{name}"] = getattr(found, f"st_{name}_ns")
        return values

    def readdir(self, path: str, fh: Any) -> list[str]:
        return [".", "..", *os.listdir(self.root + path)]

    def create(self, path: str, mode: int, fi: Any = None) -> int:
        fi.fh = os.open(self.root + path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, mode)
        return 0

    def open(self, path: str, flags: Any) -> int:  # with raw_fi the file's structure
        flags.fh = os.open(self.root + path, os.O_RDWR | os.O_CLOEXEC)
        return 0

    def release(self, path: str, fh: Any) -> int:
        os.close(fh.fh)
        return 0

    def read(self, path: str, size: int, offset: int, fh: Any) -> bytes:
        self.disk.enter("read")
        return os.pread(fh.fh, size, offset)

    def write(self, path: str, data: bytes, offset: int, fh: Any) -> int:
        self.disk.enter("write")
        stable = bool(fh.flags & os.O_DSYNC)
        return self.disk.write(self.root + path, fh.fh, data, offset, stable)

    def fsync(self, path: str, datasync: int, fh: Any) -> int:
        self.disk.enter("sync")
        self.disk.sync(self.root + path)
        return 0

    def fsyncdir(self, path: str, datasync: int, fh: Any) -> int:
        self.disk.enter("sync")
        return 0

    def flush(self, path: str, fh: Any) -> int:
        return 0

    def truncate(self, path: str, length: int, fh: Any = None) -> int:
        self.disk.enter("write")
        os.truncate(self.root + path, length)
        return 0

    def unlink(self, path: str) -> int:
        os.unlink(self.root + path)
        return 0

    def rename(self, old: str, new: str) -> int:
        os.rename(self.root + old, self.root + new)
        return 0

    def mkdir(self, path: str, mode: int) -> int:
        os.mkdir(self.root + path, mode)
        return 0

    def chmod(self, path: str, mode: int) -> int:
        os.chmod(self.root + path, mode)
        return 0

    def statfs(self, path: str) -> dict[str, int]:
        found = os.statvfs(self.root + path)
        names = ("bsize", "frsize", "blocks", "bfree", "bavail", "files", "ffree", "namemax")
        return {f"f_{name}": getattr(found, f"f_{name}") for name in names}


def serve_control(path: str, disk: Disk) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        while True:
            connection, _ = listener.accept()
            with connection, connection.makefile("rwb") as file:
                answer = disk.command(json.loads(file.readline()))
                file.write(json.dumps(answer).encode() + b"\n")


def main() -> None:
    root, mount, control = sys.argv[1:]
    disk = Disk()
    threading.Thread(target=serve_control, args=(control, disk), daemon=True).start()
    Path(mount).mkdir(exist_ok=True)
    # A server may run under another group id. Only root may admit it without a line in fuse.conf.
    FUSE(FaultFs(root, disk), mount, foreground=True, raw_fi=True, allow_other=os.geteuid() == 0)


if __name__ == "__main__":
    main()
