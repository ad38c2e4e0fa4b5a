"""What the tests' Pods do with their files. These functions run in the Pod's process.

A Pod has no programs and cannot import anything after `enter`, so all imports are at the top.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import hashlib
import os
import struct
import threading
import time
from collections.abc import Callable
from pathlib import Path

DATA = Path("/data")  # where a Pod has its volume
RECORD_BYTES = 16384
RECORDS_PER_SYNC = 4
_PIVOT_ROOT = 155  # x86-64
_MS_BIND, _MNT_DETACH, _SYNC_FILE_RANGE_WRITE = 4096, 2, 2
_libc = ctypes.CDLL(None, use_errno=True)


def _checked(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def enter(root: str, volume: str) -> None:
    """Leaves the process with an empty root and the volume, as a container runtime would."""
    _checked(_libc.mount(b"root", root.encode(), b"tmpfs", 0, None))
    os.chdir(root)
    os.mkdir(DATA.name)
    _checked(_libc.mount(volume.encode(), DATA.name.encode(), None, _MS_BIND, None))
    _checked(_libc.syscall(_PIVOT_ROOT, b".", b"."))
    _checked(_libc.umount2(b".", _MNT_DETACH))
    os.chdir("/")


def lock(path: Path, start: int = 0) -> int | None:
    """Locks one byte. Returns the descriptor that holds the lock; None if another owner has it."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT)
    region = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, start, 1, 0)
    try:
        fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, region)
    except OSError as error:
        os.close(descriptor)
        if error.errno == errno.EAGAIN:
            return None
        raise
    return descriptor


def send_without_commit(descriptor: int) -> None:
    """Sends the file's dirty pages to the server, without asking it to make them durable."""
    zero = ctypes.c_int64(0)
    _checked(_libc.sync_file_range(descriptor, zero, zero, _SYNC_FILE_RANGE_WRITE))


def fill(path: Path, bytes_max: int, step_bytes: int = 1 << 20) -> tuple[int, int]:
    """Appends until `bytes_max` or an error. Returns the synced bytes, and the errno or 0."""
    synced = 0
    try:
        with open(path, "ab", buffering=0) as file:
            while synced < bytes_max:
                count = file.write(b"x" * step_bytes)
                os.fsync(file.fileno())
                synced += count
    except OSError as error:
        return synced, error.errno or 0
    return synced, 0


def fill_inodes(directory: Path) -> int:
    """Creates empty files until an error, and returns its errno."""
    for number in range(10_000):
        try:
            (directory / f"empty-{number}").write_bytes(b"")
        except OSError as error:
            return error.errno or 0
    return 0


def move_and_list(directory: Path) -> None:
    """Changes to a directory make Linux 6.19 and later ask for a delegation of it."""
    directory.mkdir()
    for number in range(20):
        parent = directory / str(number)
        (parent / "before").mkdir(parents=True)
        (parent / "before").rename(parent / "after")
        assert os.listdir(parent) == ["after"]
        assert len(os.listdir(directory)) == number + 1


def _record(path: Path, number: int) -> bytes:
    return hashlib.sha256(f"{path.name} {number}".encode()).digest() * (RECORD_BYTES // 32)


class _Loop:
    """Repeats a step in a thread, and notes when each has ended. The first error ends it."""

    def __init__(self, step: Callable[[int], None], pause_seconds: float) -> None:
        self.ends: list[float] = []
        self.error: OSError | None = None
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._run, args=(step, pause_seconds), daemon=True)
        self._thread.start()

    def _run(self, step: Callable[[int], None], pause_seconds: float) -> None:
        try:
            while not self._stopping.wait(pause_seconds):
                step(len(self.ends))
                self.ends.append(time.monotonic())
        except OSError as error:
            self.error = error

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join()


_loads: dict[Path, tuple[int, _Loop, _Loop]] = {}


def start_load(path: Path, pause_seconds: float) -> None:
    """Starts two loops. One appends and syncs records to the file, which stays open and locked.
    The other creates small files in the directory beside it, and renames them.
    """
    descriptor = lock(path)
    assert descriptor is not None
    directory = path.with_suffix(".files")
    directory.mkdir()

    def append(step: int) -> None:
        for number in range(step * RECORDS_PER_SYNC, (step + 1) * RECORDS_PER_SYNC):
            os.pwrite(descriptor, _record(path, number), number * RECORD_BYTES)
        os.fsync(descriptor)

    def create(step: int) -> None:
        (directory / "new").write_text(str(step))
        try:
            (directory / "new").replace(directory / str(step))
        except FileNotFoundError:
            # The old server renamed the file and died before it answered, so the client has sent
            # the rename again. This read fails if the file is lost instead.
            if (directory / str(step)).read_text() != str(step):
                raise

    _loads[path] = (descriptor, _Loop(append, pause_seconds), _Loop(create, pause_seconds))


def load_ends(path: Path) -> list[list[float]]:
    """For each of the two loops, when its steps have ended. Raises the error of a loop."""
    loops = _loads[path][1:]
    for loop in loops:
        if loop.error is not None:
            raise loop.error
    return [list(loop.ends) for loop in loops]


def stop_load(path: Path) -> list[int]:
    """Closes the file. Returns the number of steps of each loop."""
    descriptor, *loops = _loads[path]
    for loop in loops:
        loop.stop()
    counts = [len(ends) for ends in load_ends(path)]
    os.close(descriptor)
    return counts


def verify_load(path: Path, appended: int, created: int) -> None:
    """Reads what so many steps of each loop have written."""
    with open(path, "rb") as file:
        for number in range(appended * RECORDS_PER_SYNC):
            assert file.read(RECORD_BYTES) == _record(path, number), f"{path}: record {number}"
    for step in range(created):
        assert (path.with_suffix(".files") / str(step)).read_text() == str(step), f"file {step}"
