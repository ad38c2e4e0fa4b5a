"""The one supervisor of background work, so that no task or thread fails unnoticed.

A loop that may begin again runs under `keep`, which logs a failure and restarts the loop after a
pause. Work that ends by itself runs under `start`, which logs a failure. Where a restart is not
safe, the service awaits its loops with `first_of`, so that a failure stops the process.
Thread: the asyncio loop, except for `keep_in_thread`.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import Any, TypeVarTuple

from curve_py.base import clock
from curve_py.base.backoff import Backoff
from curve_py.base.host_errors import host_error
from curve_py.errors import CurveError, NotLeaderError

_log = logging.getLogger(__name__)

_NOT_LEADER_SECONDS = 0.02
_RESTART_SECONDS = 1.0
_RESTART_SECONDS_MAX = 30.0
_CANCEL_SECONDS = 0.1
_Arguments = TypeVarTuple("_Arguments")


class _Restarts:
    """Logs the failures of one loop, and chooses the pause after each."""

    def __init__(self, loop: object) -> None:
        self._name = _name_of(loop)
        self._backoff = Backoff(_RESTART_SECONDS, _RESTART_SECONDS_MAX)
        self._failed_at = clock.monotonic()

    def pause_after(self, error: Exception) -> float:
        if isinstance(error, NotLeaderError):  # a leader's duty, while the leadership changes
            return _NOT_LEADER_SECONDS
        if isinstance(error, CurveError):  # a fault of the cluster, whose end must be noticed soon
            _log.warning("a loop is tried again", extra={"loop": self._name, "error": str(error)})
            return _RESTART_SECONDS
        _log_failure("a loop failed and is started again", error, loop=self._name)
        if clock.monotonic() > self._failed_at + 2 * _RESTART_SECONDS_MAX:
            self._backoff.reset()
        self._failed_at = clock.monotonic()
        return self._backoff.next_seconds()


def _name_of(work: object) -> str:
    """Of a function, a `partial` or a coroutine."""
    return getattr(getattr(work, "func", work), "__qualname__", "")


def _log_failure(message: str, error: BaseException, **extra: str) -> None:
    if found := host_error(error):
        extra["error"] = str(found)
    _log.error(message, exc_info=error, extra=extra)


async def keep_up(
    loop: Callable[[*_Arguments], Awaitable[object]], *arguments: *_Arguments
) -> None:
    """Runs the loop in the caller's task until it returns, and restarts it after each failure."""
    task, restarts = asyncio.current_task(), _Restarts(loop)
    while True:
        try:
            await loop(*arguments)
            return
        except Exception as error:
            seconds = restarts.pause_after(error)
        if task is not None and task.cancelling():
            return  # asyncio.gather raises what one of its tasks met instead of CancelledError
        await asyncio.sleep(seconds)


def keep(
    loop: Callable[[*_Arguments], Awaitable[object]], *arguments: *_Arguments
) -> asyncio.Task[None]:
    """`keep_up` in a new task, which the caller holds and cancels."""
    return asyncio.create_task(keep_up(loop, *arguments))


def keep_in_thread(
    name: str, loop: Callable[[*_Arguments], object], *arguments: *_Arguments
) -> None:
    """Like `keep`, for a loop that blocks. Its thread does not keep the process alive."""

    def run() -> None:
        restarts = _Restarts(loop)
        while True:
            try:
                loop(*arguments)
                return
            except Exception as error:
                seconds = restarts.pause_after(error)
            clock.sleep(seconds)

    threading.Thread(target=run, name=name, daemon=True).start()


def start(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Runs the work once in a new task, which the caller holds, and logs its failure."""

    def report(task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            _log_failure("background work failed", error, work=_name_of(work))

    task = asyncio.create_task(work)
    task.add_done_callback(report)
    return task


async def first_of(*works: Coroutine[Any, Any, Any]) -> None:
    """Runs them until one ends, cancels the others, and raises the error of the one that ended."""
    tasks = [asyncio.create_task(work) for work in works]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        await cancel(tasks)
    next(task for task in tasks if task in done).result()


async def cancel(tasks: Iterable[asyncio.Task[Any]]) -> None:
    """Returns or raises only when all have ended. A library can swallow a cancellation that arrives
    together with a result, and the task would then never stop, so the cancellation is repeated.
    """
    tasks, interruption = list(tasks), None
    while running := [task for task in tasks if not task.done()]:
        for task in running:
            task.cancel()
        try:
            await asyncio.wait(running, timeout=_CANCEL_SECONDS)
        except asyncio.CancelledError as error:
            interruption = error
    for task in tasks:
        if not task.cancelled():
            task.exception()  # so that asyncio does not log it
    if interruption is not None:
        raise interruption


async def wait_for(event: asyncio.Event, seconds: float | None) -> None:
    """Returns when the event is set, or after that many seconds."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
