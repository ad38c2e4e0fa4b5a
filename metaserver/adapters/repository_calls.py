"""Runs the metaserver's own calls to backup repositories. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
import contextlib
import threading
from collections.abc import AsyncIterator, Callable
from typing import TypeVar

from anyio import to_thread

from curve_py.base.host_errors import explain
from curve_py.errors import BusyError, UnavailableError

Result = TypeVar("Result")
_ANSWER_SECONDS = 30.0
_CALLS_MAX = 16
_calls = threading.BoundedSemaphore(_CALLS_MAX)


async def off_loop(work: Callable[[], Result]) -> Result:
    """Runs a call to a repository. One that hangs must not hold a thread of asyncio's own pool,
    which the metaserver needs for its snapshots and its scheduler. Raises CurveError.
    """

    def counted() -> Result:
        if not _calls.acquire(blocking=False):
            raise BusyError(f"{_CALLS_MAX} calls to repositories are under way.", "Try again.")
        try:
            return work()
        except OSError as error:
            raise explain(error) from None
        finally:
            _calls.release()

    async with answered_within(_ANSWER_SECONDS):
        return await to_thread.run_sync(counted, abandon_on_cancel=True)


@contextlib.asynccontextmanager
async def answered_within(seconds: float) -> AsyncIterator[None]:
    """Ends a wait for a repository with UnavailableError."""
    try:
        async with asyncio.timeout(seconds):
            yield
    except TimeoutError:
        raise UnavailableError(
            "The repository has not answered in time.",
            "Check that the metaserver's host can reach it.",
        ) from None
