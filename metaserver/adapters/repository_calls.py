"""Runs the metaserver's own calls to backup repositories. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from typing import TypeVar

from anyio import to_thread

from curve_py.errors import BusyError, UnavailableError
from curve_py.host_errors import explain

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

    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            return await to_thread.run_sync(counted, abandon_on_cancel=True)
    except TimeoutError:
        raise UnavailableError(
            f"The repository has not answered within {_ANSWER_SECONDS:g} s.",
            "Check that the metaserver's host can reach it.",
        ) from None
