"""Notices that a disk of an open store hangs, fails or has vanished, even while it is idle.

It reads the counters of the store's own I/O (native/io/file_activity.h), and probes an idle file by
writing one sector that no format uses. A disk hangs if reads or writes wait and none of them ends,
so a slow or busy disk does not. Time is counted in looks, so a pause of the process counts once.
Thread: its own, which never touches a disk, and one for each probe. A hung disk can block the
store's thread, and through it the asyncio loop.
"""

from __future__ import annotations

import contextlib
import errno
import mmap
import os
import stat
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from curve_py.base import supervisor
from curve_py.proto.common_pb2 import DiskFault

PROBE_OFFSET_BYTES = 32 * 1024  # between the two superblocks of the data, or anchors of a WAL
_PROBE_BYTES = 4096
_PROBE_LOOKS = 5
_TIMEOUT_LOOKS_MIN = 15

# Returns the fields of FileActivity for a file's st_dev and st_ino.
ReadActivity = Callable[[int, int], Mapping[str, int]]


class _Silence:
    """Counts the looks during which operations have waited and none has ended."""

    def __init__(self) -> None:
        self.looks = 0
        self._ended = 0

    def look(self, is_waiting: bool, ended: int) -> None:
        self.looks = self.looks + 1 if is_waiting and ended == self._ended else 0
        self._ended = ended


class WatchedFile:
    """The WAL or the data of a store: a file or a block device."""

    def __init__(self, path: Path, read_activity: ReadActivity, via: Path | None = None) -> None:
        """`via` is opened in the place of `path`. Blocks. Raises OSError."""
        self.path = path
        self._read_activity = read_activity
        self._folder = path.parent.stat()
        flags = os.O_RDWR | os.O_DSYNC
        try:
            self._descriptor = os.open(via or path, flags | os.O_DIRECT)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            self._descriptor = os.open(via or path, flags)
        self._file = os.fstat(self._descriptor)
        self._reads, self._writes, self._probes, self._idle = (_Silence() for _ in range(4))
        self._probe: threading.Thread | None = None
        self._looks = self._probe_steps = self._probe_errno = 0
        # The path may lead to another disk by now, to which no probe must be written.
        self._is_missing = not self._activity()["is_open"]

    @property
    def is_probing(self) -> bool:
        return self._probe is not None and self._probe.is_alive()

    def look(self) -> int:
        """Returns for how many looks the disk has not answered."""
        now = self._activity()
        self._reads.look(now["reads_begun"] > now["reads_ended"], now["reads_ended"])
        # A probe does not excuse other writes: a full thin pool stalls only those to new blocks.
        self._writes.look(now["writes_begun"] > now["writes_ended"], now["writes_ended"])
        self._probes.look(self.is_probing, now["writes_ended"] + self._probe_steps)
        self._idle.look(True, now["writes_ended"])
        self._looks += 1
        if self._looks % _PROBE_LOOKS == 0 and not (self.is_probing or self._is_missing):
            is_idle = self._idle.looks > 0
            probe = threading.Thread(target=self._run_probe, args=(is_idle,), daemon=True)
            with contextlib.suppress(RuntimeError):  # the host is out of threads
                probe.start()
                self._probe = probe
        return max(self._reads.looks, self._writes.looks, self._probes.looks)

    def fault(self, has_store_failed: bool) -> DiskFault | None:
        """A failed read counts only if it has stopped the store; peers repair the others (R11)."""
        if self._is_missing:
            return DiskFault(kind=DiskFault.KIND_MISSING, path=str(self.path))
        now = self._activity()
        number = now["write_errno"] or self._probe_errno or (has_store_failed and now["read_errno"])
        if not number:
            return None
        error = f"{os.strerror(number)} ({errno.errorcode.get(number, number)})"
        return DiskFault(kind=DiskFault.KIND_ERROR, path=str(self.path), error=error)

    def close(self) -> None:
        """Blocks until the disk has answered the last probe."""
        if self._probe is not None:
            self._probe.join()
        with contextlib.suppress(OSError):
            os.close(self._descriptor)

    def _activity(self) -> Mapping[str, int]:
        return self._read_activity(self._file.st_dev, self._file.st_ino)

    def _run_probe(self, is_idle: bool) -> None:
        try:
            self._is_missing = not self._is_in_place()
            if is_idle and not self._is_missing:
                with mmap.mmap(-1, _PROBE_BYTES) as zeros:  # aligned for direct I/O
                    os.pwrite(self._descriptor, zeros, PROBE_OFFSET_BYTES)
                    self._probe_steps += 1
                    with contextlib.suppress(OSError):
                        os.preadv(self._descriptor, [zeros], PROBE_OFFSET_BYTES)
        except OSError as error:
            # These say nothing about the disk. EINVAL: its file system has no direct I/O.
            if error.errno not in (errno.ENOMEM, errno.EACCES, errno.EINVAL):
                self._probe_errno = error.errno or errno.EIO
        self._probe_steps += 1

    def _is_in_place(self) -> bool:
        if stat.S_ISBLK(self._file.st_mode):  # not by its path, which udev removes at each rescan
            return os.lseek(self._descriptor, 0, os.SEEK_END) > 0
        try:
            is_mounted = os.path.samestat(self.path.parent.stat(), self._folder)
            return is_mounted and os.fstat(self._descriptor).st_nlink > 0
        except FileNotFoundError:
            return False


class DiskWatch:
    """Watches the files of one open store until their first fault."""

    def __init__(
        self,
        files: Sequence[WatchedFile],
        timeout_seconds: int,
        on_fault: Callable[[DiskFault], None],
    ) -> None:
        """`on_fault` is called at most once, on any thread."""
        self._files = files
        self._timeout_looks = max(timeout_seconds, _TIMEOUT_LOOKS_MIN)
        self._look_seconds = timeout_seconds / self._timeout_looks
        self._on_fault = on_fault
        self._lock = threading.Lock()
        self._ended = threading.Event()
        supervisor.keep_in_thread("curve-disk-watch", self._run)

    def check(self, *, has_store_failed: bool) -> None:
        """Looks for errors at once. Never waits for a disk."""
        with self._lock:
            for file in self._files:
                if not self._ended.is_set() and (fault := file.fault(has_store_failed)):
                    self._end_with(fault)

    def stop(self) -> None:
        """No probe begins afterwards, so the store may give up its lock on the files."""
        with self._lock:
            self._ended.set()

    def close(self) -> None:
        """Blocks while a disk hangs."""
        self.stop()
        for file in self._files:
            file.close()

    def _run(self) -> None:
        while not self._ended.wait(self._look_seconds):
            self.check(has_store_failed=False)
            with self._lock:
                if self._ended.is_set():
                    return
                # A disk that blocks the store's thread holds up the I/O of the other file too.
                files = sorted(self._files, key=lambda each: not each.is_probing)
                if hung := [each for each in files if each.look() >= self._timeout_looks]:
                    self._end_with(DiskFault(kind=DiskFault.KIND_HUNG, path=str(hung[0].path)))

    def _end_with(self, fault: DiskFault) -> None:
        self._ended.set()
        self._on_fault(fault)
