"""Writes a backup into a raw file, and resumes that after an interruption.

The file has another name until it is whole. Behind the volume's last byte it then has a *trailer*,
which names the backup and an offset. Invariant: everything below that offset is durable and right.
Calls block and raise CurveError or OSError.
"""

from __future__ import annotations

import fcntl
import os
import re
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path

from curve_py.backup.blocks import Range, write_all
from curve_py.backup.documents import SEGMENT_BYTES, checksum
from curve_py.backup.parallel import Throttle, in_order
from curve_py.backup.reader import BackupReader, Step, ranges_of
from curve_py.base.files import sync_folder
from curve_py.errors import BusyError, CorruptError, ExistsError

Progress = Callable[[int, int], None]  # bytes that are done, and their total
_SAVE_SECONDS = 5.0
_NAME_BYTES_MAX = 200
_TRAILER_BYTES = 128


def partial_path(path: Path) -> Path:
    name = os.fsencode(path.name)
    stem = path.name if len(name) <= _NAME_BYTES_MAX else checksum(name)
    return path.with_name(f"{stem}.curve-partial")


class RawFile:
    """Call `close` in any case."""

    def __init__(self, path: Path, reader: BackupReader) -> None:
        self._path, self._partial, self._reader = path, partial_path(path), reader
        # Equal indexes mean equal content, also in another copy of the repository.
        self._backup = checksum(repr((reader.size_bytes, sorted(reader.segments.items()))).encode())
        self._descriptor = os.open(self._partial, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            self._lock()
            self.done_bytes = self._recall()
        except BaseException:
            os.close(self._descriptor)
            raise
        self._is_whole = False

    def write(self, throttle: Throttle, skip_damaged: bool, progress: Progress) -> list[Range]:
        """Returns the ranges that were skipped."""
        reader, start = self._reader, self.done_bytes
        skipped: list[Range] = []
        tolerated = (CorruptError,) if skip_damaged else ()
        if not start:
            os.ftruncate(self._descriptor, 0)
            os.ftruncate(self._descriptor, reader.size_bytes)

        def skip_index(number: int, _error: CorruptError) -> None:
            first = number * SEGMENT_BYTES
            skipped.append((first, min(SEGMENT_BYTES, reader.size_bytes - first)))

        def copy(step: Step) -> int:
            throttle.admit(step.size_bytes)
            try:
                self._copy(step)
            except tolerated:
                skipped.extend(self._salvage(step))
            return min(step.done_bytes, reader.size_bytes)

        steps = reader.steps(
            start,
            throttle.step_bytes,
            skip_index=skip_index if skip_damaged else None,
            throttle=throttle,
        )
        ends = in_order(copy, steps, throttle=throttle, is_small=Step.is_small)
        saved_at = time.monotonic()
        with closing(steps), closing(ends):
            for end in ends:
                if not skipped:  # a later run must meet the damage again, and report it
                    self.done_bytes = end
                if time.monotonic() > saved_at + _SAVE_SECONDS:
                    self._save()
                    saved_at = time.monotonic()
                progress(end, reader.size_bytes)
        self._finish()
        progress(reader.size_bytes, reader.size_bytes)
        return _joined(skipped)

    def close(self) -> None:
        with suppress(OSError):  # the error that has ended the writing says more
            if self.done_bytes and not self._is_whole:
                self._save()
            elif not self._is_whole:
                self._partial.unlink()
        os.close(self._descriptor)

    def _copy(self, step: Step) -> None:
        for offset, data in self._reader.pieces(step, self._reader.size_bytes):
            write_all(self._descriptor, offset, data)

    def _salvage(self, step: Step) -> Iterator[Range]:
        """Copies the intact frames of a damaged pack, and yields the ranges of the others."""
        for frame in step.frames:
            try:
                self._copy(step._replace(frames=[frame]))
            except CorruptError:
                lost = ranges_of(step.offset_of(frame), frame.live, self._reader.size_bytes)
                yield from ((offset, size) for _, offset, size in lost)

    def _lock(self) -> None:
        found = os.fstat(self._descriptor)
        if not stat.S_ISREG(found.st_mode) or found.st_nlink != 1 or self._is_foreign(found):
            raise ExistsError(f"{self._partial} is not yours.", "Remove it, or name another file.")
        try:
            fcntl.flock(self._descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BusyError(f"Another restore writes {self._path}.", "Wait for it.") from None

    def _is_foreign(self, found: os.stat_result) -> bool:
        """Some file systems give all files one owner, so this matters only where others write."""
        is_shared = self._partial.parent.stat().st_mode & stat.S_ISVTX
        return bool(is_shared) and found.st_uid != os.geteuid()

    def _recall(self) -> int:
        trailer = os.pread(self._descriptor, _TRAILER_BYTES, self._reader.size_bytes)
        found = re.fullmatch(rb"([0-9a-f]{64}) ([0-9]{20})\n", trailer)
        return int(found[2]) if found and found[1].decode() == self._backup else 0

    def _save(self) -> None:
        os.fsync(self._descriptor)
        trailer = f"{self._backup} {self.done_bytes:020}\n".encode()
        os.pwrite(self._descriptor, trailer, self._reader.size_bytes)

    def _finish(self) -> None:
        os.ftruncate(self._descriptor, self._reader.size_bytes)
        os.fsync(self._descriptor)
        os.rename(self._partial, self._path)
        self._is_whole = True
        sync_folder(self._path.parent)


def _joined(ranges: list[Range]) -> list[Range]:
    joined: list[Range] = []
    for offset, size in sorted(ranges):
        if joined and sum(joined[-1]) == offset:
            joined[-1] = joined[-1][0], joined[-1][1] + size
        else:
            joined.append((offset, size))
    return joined
