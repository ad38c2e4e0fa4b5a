"""The one runner of the leader's duties, which go over the state again and again.

A duty is one pass, and each pass says when the next is due. The replicator starts the duties under
the supervisor when this metaserver begins to lead, and cancels them when it steps down.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AbstractContextManager
from functools import partial
from typing import NamedTuple, TypeVar

from curve_py.base import clock
from curve_py.base.supervisor import wait_for
from curve_py.errors import CurveError
from metaserver.service.replicator import Replicator
from metaserver.service.watches import Watches

_log = logging.getLogger(__name__)

PASS_SECONDS = 0.5
# When nothing is wanted there is nothing to try again, and what changes says so: only a safeguard.
_IDLE_SECONDS = 10.0
_LOOK_SECONDS = 0.02
_SLICE_SECONDS = 0.01
_Item = TypeVar("_Item")


class Pace(NamedTuple):
    """When the next pass is due: after the pause, and then with the next change or the timeout."""

    pause_seconds: float = 0.0  # bounds the rate of passes
    timeout_seconds: float | None = 0.0


def on_change(*, unfinished: bool = False, pause_seconds: float = 0.0) -> Pace:
    """With the next change, or soon if some work is `unfinished`."""
    return Pace(pause_seconds, PASS_SECONDS if unfinished else _IDLE_SECONDS)


def soon() -> Pace:
    return Pace(PASS_SECONDS)


async def repeat(
    one_pass: Callable[[], Awaitable[Pace]],
    changes: AbstractContextManager[asyncio.Event] | None = None,
) -> None:
    """Runs passes until it is cancelled. `changes` is a watch, whose event a pass does not miss."""
    with changes or contextlib.nullcontext(asyncio.Event()) as changed:
        while True:
            changed.clear()
            pace = await one_pass()
            await asyncio.sleep(pace.pause_seconds)
            if pace.timeout_seconds != 0:
                await wait_for(changed, pace.timeout_seconds)


async def every(seconds: float, work: Callable[[], Awaitable[None]]) -> None:
    """Repeats the work with this pause before each pass, also before the first."""

    async def one_pass() -> Pace:
        await asyncio.sleep(seconds)
        await work()
        return Pace()

    await repeat(one_pass)


async def until(
    replicator: Replicator,
    condition: Callable[[], bool],
    seconds: float,
    look_seconds: float = _LOOK_SECONDS,
) -> bool:
    """Whether the condition came to hold in time. Raises CurveError if the leadership ends."""
    deadline = clock.monotonic() + seconds
    while not condition():
        if clock.monotonic() >= deadline:
            return False
        await asyncio.sleep(look_seconds)
        replicator.require_leader()
    return True


async def in_slices(items: Iterable[_Item], count: int = 200) -> AsyncIterator[_Item]:
    """Yields the items that are there now, and lets the loop do other work after each `count`, or
    sooner if they take long. A generator runs to its end first, so it must be cheap.
    """
    pause_at = clock.monotonic() + _SLICE_SECONDS
    for number, item in enumerate(list(items), 1):
        yield item
        if number % count == 0 or clock.monotonic() > pause_at:
            await asyncio.sleep(0)
            pause_at = clock.monotonic() + _SLICE_SECONDS


async def for_each(
    watches: Watches,
    wanted: Callable[[], list[int]],
    work: Callable[[int], Awaitable[bool]],
    at_once: int,
    pool_of: Callable[[int], int] = lambda key: 0,
    *,
    of_servers: bool = False,
) -> None:
    """Runs `work` for whatever is wanted, a bounded number of each pool at once, until cancelled.

    `work` returns whether it got anywhere; if not, it is tried again with a later pass, behind what
    was not tried since. With `of_servers`, what is wanted does not depend on volumes.
    """
    running: dict[int, asyncio.Task[bool]] = {}
    busy: Counter[int] = Counter()  # by pool
    failed: dict[int, None] = {}  # the last one that was tried is the last
    try:
        with watches.servers() if of_servers else watches.everything() as changed:

            def ended(key: int, pool: int, task: asyncio.Task[bool]) -> None:
                running.pop(key, None)
                busy[pool] -= 1
                if task.cancelled():
                    return
                if task.result():
                    changed.set()
                else:
                    failed[key] = None

            async def one_pass() -> Pace:
                nonlocal failed
                keys = dict.fromkeys(wanted())
                failed = {key: None for key in failed if key in keys}
                for key in [*(key for key in keys if key not in failed), *failed]:
                    pool = pool_of(key)
                    if key not in running and busy[pool] < at_once:
                        failed.pop(key, None)
                        busy[pool] += 1
                        task = asyncio.create_task(_guarded(work, key))
                        running[key] = task
                        task.add_done_callback(partial(ended, key, pool))
                return on_change(unfinished=bool(keys))

            await repeat(one_pass, contextlib.nullcontext(changed))
    finally:
        for task in list(running.values()):
            task.cancel()


async def _guarded(work: Callable[[int], Awaitable[bool]], key: int) -> bool:
    try:
        return await work(key)
    except CurveError as error:
        _log.info("to be done again", extra={"of": key, "error": str(error)})
    except Exception:
        _log.exception("a task of the leader failed", extra={"of": key})
    return False
