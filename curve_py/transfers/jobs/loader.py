"""The job that loads a source into the base of a volume (decision 0025).

The job's thread copies the source from start to end, a backup pack by pack, and leaves out zeros.
Other threads fetch the windows for which clients wait. Both write only the base, and always the
same content, so they need no order among themselves or with the volume's users.

Invariants: all data below the reported `loaded_bytes` is in the base. A failure gives the volume's
users I/O errors, so a load fails only on proof that its source is gone, has changed or is corrupt.
A part that stays unreadable while others are delivered is corrupt (backup/unreadable.py).
Only a local load, for which a person waits, fails for other reasons too.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeVar

from curve_py.backup.blocks import WINDOW_BYTES, Range, block_runs
from curve_py.backup.parallel import in_order
from curve_py.backup.patience import PROOFS
from curve_py.base.types import BLOCK_BYTES
from curve_py.errors import CurveError, ErrorKind, FencedError, NoSpaceError, UnavailableError
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.job import Job
from curve_py.transfers.jobs.stalls import Turns
from curve_py.transfers.sources.source import PackedSource, ReservedSource, Source

if TYPE_CHECKING:
    from curve_py.backup.reader import Step

_RANGE_THREADS = 3
_PACK_THREADS = 6  # each of them writes at most a window at a time
_DEMAND_THREADS = 8
_READ_AHEAD_WINDOWS = 4
_QUEUED_WINDOWS_MAX = 256
_REMEMBERED_WINDOWS_MAX = 65536
_GIVE_WAY_SECONDS = 0.5
STEPS_MAX = 8  # of all loads of a process, which bounds its memory
_Item = TypeVar("_Item")


class _Step(NamedTuple):
    offset: int  # of its first window
    size_bytes: int
    done_bytes: int  # all data below it is loaded once this step and the earlier ones are
    copy: Callable[[], None]


class Base(Protocol):
    """The calls of an open volume that a load needs."""

    def write(self, offset: int, buffer: memoryview) -> int: ...
    def write_zeroes(self, offset: int, size: int) -> None: ...
    def close(self) -> None: ...


class LoadJob(Job):
    def __init__(
        self,
        assignment: pb.TransferAssignment,
        turns: Turns,
        open_source: Callable[[], Source],
        open_base: Callable[[], tuple[Base, str]],
    ) -> None:
        """`open_base` attaches the base, and returns it with the number of its pool."""
        super().__init__(assignment)
        self.passing |= {ErrorKind.CLOSED}  # a fetch may still use what `_detach` has closed
        if not assignment.source.local:
            self.passing = frozenset(ErrorKind) - PROOFS
        self._turns, self._open_source, self._open_base = turns, open_source, open_base
        self._source_need, self._pool_need = assignment.source.url, ""
        self._update(loaded_bytes=assignment.loaded_bytes, done_bytes=assignment.loaded_bytes)
        self._update(stored_bytes=assignment.stored_bytes)
        self._opening = threading.Lock()
        self._source: Source | None = None
        self._base: Base | None = None
        self._release_source: Callable[[], None] = lambda: None
        self._demand_threads = ThreadPoolExecutor(_DEMAND_THREADS)
        self._demand = threading.Condition()  # guards the next two, which hold offsets of windows
        self._queued: set[int] = set()
        self._fetched: set[int] = set()

    # --- On demand ------------------------------------------------------------------------------

    def want(self, offset: int) -> None:
        """A client waits for the window at this offset. Does not block."""
        with self._demand:
            windows = [offset]
            if offset - WINDOW_BYTES in self._fetched:
                ahead = range(
                    offset + WINDOW_BYTES, self._assignment.source.size_bytes, WINDOW_BYTES
                )
                windows += [w for w in ahead[:_READ_AHEAD_WINDOWS] if w not in self._fetched]
            for window in windows:
                is_full = len(self._queued) >= _QUEUED_WINDOWS_MAX
                if not (window in self._queued or is_full or self._throttle.stopped.is_set()):
                    self._queued.add(window)
                    self._demand_threads.submit(self._fetch, window)

    def _fetch(self, window: int) -> None:
        """It is not repeated after an error, because the chunkserver asks again."""
        with self._reporting_errors():
            self._copy(*self._open(), window, WINDOW_BYTES, is_wanted=True)
            with self._demand:
                if len(self._fetched) >= _REMEMBERED_WINDOWS_MAX:
                    self._fetched.clear()
                self._fetched.add(window)
            self._advance()
        with self._demand:
            self._queued.remove(window)
            self._demand.notify_all()

    # --- In the background ----------------------------------------------------------------------

    def _attempt(self) -> None:
        source, base = self._open()
        size_bytes = source.size_bytes
        self._update(size_bytes=size_bytes)
        is_packed = isinstance(source, PackedSource)
        planned = self._plan(source, base)
        steps = self._watched(planned)
        try:
            if self.report().error and (first := next(steps, None)):
                # Without a turn, since a source that is still away may take long to say so.
                with self._watch.waiting_for(self._source_need):
                    source.read(first.offset, min(BLOCK_BYTES, size_bytes - first.offset))
                steps = chain([first], steps)
            for end in in_order(self._take, steps, _PACK_THREADS if is_packed else _RANGE_THREADS):
                self._advance(loaded_bytes=min(end, size_bytes), done_bytes=min(end, size_bytes))
        except FencedError:
            self._detach()
            raise
        finally:
            planned.close()
        self._throttle.admit()
        self._advance(done_bytes=size_bytes)
        self._detach()

    def _plan(self, source: Source, base: Base) -> Generator[_Step]:
        start = self.report().loaded_bytes
        if not isinstance(source, PackedSource):
            for offset, size in self._runs(source.data_ranges(start)):
                copy = partial(self._copy, source, base, offset, size, is_wanted=False)
                yield _Step(offset, size, offset + size, copy)
            return
        step_bytes, fetched = self._throttle.step_bytes, self._fetched
        steps = source.steps(
            start, step_bytes, for_volume=True, is_needed=lambda at: at not in fetched
        )
        for step in steps:
            unpack = partial(self._unpack, source, base, step)
            yield _Step(step.offset, step.size_bytes, step.done_bytes, unpack)

    def _watched(self, reads: Iterator[_Item]) -> Iterator[_Item]:
        while True:
            with self._watch.waiting_for(self._source_need):
                found = next(reads, None)
            if found is None:
                return
            yield found

    def _runs(self, ranges: Iterable[Range]) -> Iterator[Range]:
        """Runs of the windows that the ranges touch."""
        start = end = 0
        for offset, size in ranges:
            for window in range(
                max(end, offset - offset % WINDOW_BYTES), offset + size, WINDOW_BYTES
            ):
                if window in self._fetched:
                    continue
                if window > end or end - start >= self._throttle.step_bytes:
                    if start < end:
                        yield start, end - start
                    start = window
                end = window + WINDOW_BYTES
        if start < end:
            yield start, end - start

    def _take(self, step: _Step) -> int:
        self._throttle.admit(step.size_bytes)
        with self._demand:
            self._demand.wait_for(lambda: not self._queued, _GIVE_WAY_SECONDS)
        self.room.check()
        with self._turns.take(self._watch, (self._source_need, self._pool_need), self._throttle):
            step.copy()
        return step.done_bytes

    def _unpack(self, source: PackedSource, base: Base, step: Step) -> None:
        with self._watch.waiting_for(self._source_need):
            pieces = source.pieces(step, source.size_bytes + -source.size_bytes % BLOCK_BYTES)
        for offset, data in self._watched(pieces):
            self._write(base, offset, data)

    # --- Both ends ------------------------------------------------------------------------------

    def _copy(self, source: Source, base: Base, offset: int, size: int, *, is_wanted: bool) -> None:
        """Only a client that waits needs zeros written. The rest becomes zeros at the end."""
        inside = min(size, source.size_bytes - offset)
        with self._watch.waiting_for(self._source_need):
            data = source.read(offset, inside) if inside > 0 else b""
        for start, run, is_zero in block_runs(
            data if len(data) == size else data.ljust(size, b"\0")
        ):
            if is_wanted:
                with self._watch.waiting_for(self._pool_need), self._as_passing():
                    if is_zero:
                        base.write_zeroes(offset + start, len(run))
                    else:
                        base.write(offset + start, run)
                        self._count_stored(len(run))
            elif not is_zero:
                self._write(base, offset + start, run)

    def _write(self, base: Base, offset: int, data: memoryview) -> None:
        """Writes in the background, as the pool's free space allows."""
        done = 0
        while done < len(data):
            count = self.room.admit(len(data) - done)
            with self._watch.waiting_for(self._pool_need), self._as_passing():
                base.write(offset + done, data[done : done + count])
            self._count_stored(count)
            done += count

    def _count_stored(self, size_bytes: int) -> None:
        with self._lock:
            self._report["stored_bytes"] += size_bytes

    @contextlib.contextmanager
    def _as_passing(self) -> Iterator[None]:
        """An error of the cluster proves nothing about the source. Users do not know the base."""
        try:
            yield
        except NoSpaceError as error:
            message = error.message.replace(self._assignment.base_name, self._transfer.name)
            raise NoSpaceError(message, "Free space in the pool, or add chunkservers.") from None
        except CurveError as error:
            if error.kind not in PROOFS:
                raise
            raise UnavailableError(error.message, error.remedy) from None

    def _open(self) -> tuple[Source, Base]:
        with self._opening:
            self._throttle.admit()
            if self._source is None:
                with self._watch.waiting_for(self._source_need):
                    self._source = self._open_source()
                if isinstance(self._source, ReservedSource):
                    self._release_source = self._source.release
            if self._base is None:
                with self._as_passing():
                    self._base, pool = self._open_base()
                self._pool_need = f"pool {pool}"
            return self._source, self._base

    def _detach(self) -> None:
        with self._opening, contextlib.ExitStack() as stack:
            for end in (self._source, self._base):
                if end is not None:
                    stack.callback(end.close)
            self._source = self._base = None

    def _close(self) -> None:
        with self._demand:
            self._demand_threads.shutdown(wait=False, cancel_futures=True)
        if self._is_cancelled:
            with self._opening:  # a late fetch may be opening the source, which reserves it again
                self._release_source()
        self._detach()
