"""Takes a server's store out of service when its disk is faulty, and opens it again.

Invariant (R2): no failed write or sync is retried, and nothing in memory outlives a fault. The
store is closed, and returns through the same recovery and the same checks as after a crash.
Owns: the present fault, the backoff and its limit. Thread: the asyncio loop; any may read `fault`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Generic, Protocol, TypeVar

from curve_py.base import clock, supervisor
from curve_py.base.disk_faults import describe_fault
from curve_py.errors import CurveError
from curve_py.proto.common_pb2 import DiskFault
from curve_py.service.config import StoreServerSettings
from curve_py.service.disk_watch import DiskWatch, WatchedFile

_BACKOFF_SECONDS = (1, 2, 4, 8, 15)  # the last one repeats
_FORGET_SECONDS = 600  # of service, after which earlier attempts no longer count
_PRESENCE_SECONDS = 1.0
_log = logging.getLogger(__name__)

Opened = TypeVar("Opened")


class StoreFiles(Protocol[Opened]):
    """Where a chunkserver or a metaserver keeps its store. Every call may block."""

    def missing(self) -> str:
        """The path at which this store is not found; "" if it is in its place."""
        ...

    def open(self) -> Opened:
        """Recovers the store, and never creates one. Raises CurveError or OSError."""
        ...

    def watched(self) -> Sequence[WatchedFile]:
        """Returns the files of the open store. Raises CurveError or OSError."""
        ...

    def close(self, store: Opened) -> None: ...


class Reopener(Generic[Opened]):
    """One per process."""

    def __init__(
        self, files: StoreFiles[Opened], settings: StoreServerSettings, stop: asyncio.Event
    ) -> None:
        self.fault: DiskFault | None = None  # it is replaced, never changed
        self.on_fault: Callable[[], None] = lambda: None  # any thread; must not block
        self._files = files
        self._settings = settings
        self._stop = stop
        self._loop = asyncio.get_running_loop()
        self._ending = asyncio.Event()
        self._requested: Callable[[], None] | None = None
        self._store: Opened | None = None
        self._watch: DiskWatch | None = None
        self._attempts = 0
        self._opened_at = clock.monotonic()

    async def run(
        self, store: Opened, serve: Callable[[Opened, asyncio.Event], Awaitable[None]]
    ) -> None:
        """Calls `serve` with `store`, and with each reopened one, until the process is to stop.

        `serve` works until its event is set. If the store `is_leaving` then, it awaits `reopen`
        while its ports still explain the fault. Raises what `serve` raises.
        """
        self._store = store
        stopping = asyncio.create_task(self._stop.wait())
        stopping.add_done_callback(lambda _: self._ending.set())
        try:
            while (served := self._store) is not None and not self._stop.is_set():
                self._ending = asyncio.Event()
                files = await asyncio.to_thread(self._files.watched)
                self.fault = self._requested = None
                self._watch = DiskWatch(files, self._settings.disk_timeout_seconds, self._leave)
                await serve(served, self._ending)
                if self._store is served:
                    return
        finally:
            stopping.cancel()
            await self._close()
            self.fault = None

    @property
    def is_leaving(self) -> bool:
        return self._requested is not None or self.fault is not None

    def request(self, while_closed: Callable[[], None]) -> None:
        """Has the store closed and opened again although its disk is sound."""
        self._requested = while_closed
        self._ending.set()

    def blames_disk(self) -> bool:
        """For a store that has failed: whether a disk is the cause, so that it will be reopened."""
        if self._watch is not None:
            self._watch.check(has_store_failed=True)
        return self.fault is not None

    async def reopen(self, stop_store: Callable[[], Awaitable[None]]) -> None:
        """Returns when the store is open again, or when the process is to stop. No thread may use
        the old store after `stop_store`.
        """
        if clock.monotonic() > self._opened_at + _FORGET_SECONDS:
            self._attempts = 0
        if self.fault is not None:
            _log.error("the store is closed", extra={"reason": describe_fault(self.fault)})
        await stop_store()
        await self._close()
        if self.fault is None and self._requested is not None:
            await asyncio.to_thread(self._requested)
            self._store = await asyncio.to_thread(self._files.open)
        while self._store is None and not self._stop.is_set():
            if self._attempts < self._settings.reopen_attempts_max:
                await self._attempt()
            else:
                self._amend(DiskFault(attempts=self._attempts, given_up=True))
                _log.error("the store stays closed", extra={"attempts": self._attempts})
                await self._stop.wait()

    async def _attempt(self) -> None:
        await self._pause(_BACKOFF_SECONDS[min(self._attempts, len(_BACKOFF_SECONDS) - 1)])
        try:
            while not self._stop.is_set():
                if not (path := await asyncio.to_thread(self._files.missing)):
                    self._store = await asyncio.to_thread(self._files.open)
                    self._opened_at = clock.monotonic()
                    _log.info("the store is reopened", extra={"attempt": self._attempts + 1})
                    break
                self._amend(DiskFault(kind=DiskFault.KIND_MISSING, path=path))
                await self._pause(_PRESENCE_SECONDS)
        except (CurveError, OSError) as error:
            why = error.message if isinstance(error, CurveError) else str(error)
            self._amend(DiskFault(kind=DiskFault.KIND_ERROR, reopen_error=why))
            _log.warning("the store could not be reopened", extra={"error": why})
        self._attempts += 1
        self._amend(DiskFault(attempts=self._attempts))

    async def _close(self) -> None:
        """Waits for as long as the disk hangs, so no old write can follow the next recovery."""
        store, watch, self._store, self._watch = self._store, self._watch, None, None
        if watch is not None:
            watch.stop()
        if store is not None:
            await asyncio.to_thread(self._files.close, store)
        if watch is not None:
            await asyncio.to_thread(watch.close)

    def _leave(self, fault: DiskFault) -> None:
        self.fault = fault
        self._loop.call_soon_threadsafe(self._ending.set)
        self.on_fault()

    def _amend(self, news: DiskFault) -> None:
        fault = DiskFault()
        for part in filter(None, (self.fault, news)):
            fault.MergeFrom(part)
        self.fault = fault

    async def _pause(self, seconds: float) -> None:
        await supervisor.wait_for(self._stop, seconds)
