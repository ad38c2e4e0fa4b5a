"""The one way in which tests wait for something: `eventually`, and its twin for coroutines.

A time limit only ends a test that would hang; it asserts nothing about speed. A wait that reaches
its limit reports the last value that it saw, and the ends of the logs of all running clusters.
Guests and the interpreters of older releases import this module, so it uses only the standard
library.
"""

from __future__ import annotations

import contextlib
import time
import weakref

SECONDS = 200.0  # below pytest's limit for a test, which would end the run without the report
ASYNC_SECONDS = 60.0
TEST_SECONDS = 300.0  # that limit itself, for a wait that may take the whole test
_LOG_LINES = 20
_LINE_CHARACTERS_MAX = 400

# Objects whose `running_logs()` returns the log files that a failed wait shows.
clusters = weakref.WeakSet()


class WaitTimeoutError(AssertionError):
    """The condition did not hold within the time limit."""


def eventually(
    probe, what="", *, holds=bool, seconds=SECONDS, pause_seconds=None, retry_on=(), explain=None
):
    """Calls `probe` until `holds` accepts its value, and returns that value.

    An exception of a type in `retry_on` means "not yet", and any other ends the wait. `what` and
    the result of `explain()` go into the report. Without `pause_seconds`, the pause between calls
    grows from 20 to 300 ms, so that a long wait leaves the processor to the servers.
    """
    __tracebackhide__ = True
    began = time.monotonic()
    while True:
        try:
            last = probe()
        except retry_on as error:
            last = error
        else:
            if holds(last):
                return last
        waited = time.monotonic() - began
        if waited > seconds:
            raise _timeout(what, seconds, last, explain)
        time.sleep(pause_seconds or min(max(waited / 10, 0.02), 0.3))


async def eventually_async(
    probe,
    what="",
    *,
    holds=bool,
    seconds=ASYNC_SECONDS,
    pause_seconds=None,
    retry_on=(),
    explain=None,
):
    """Like `eventually`. `probe` may return an awaitable, which the time limit also cancels.

    The times are those of the running loop. The pause grows with the wait, from 10 ms.
    """
    __tracebackhide__ = True
    import asyncio  # only here, because imports are slow in a guest

    last = "none, because the first call did not return"
    now = asyncio.get_running_loop().time
    began = now()
    try:
        async with asyncio.timeout(seconds) as limit:
            while True:
                try:
                    value = probe()
                    last = await value if hasattr(value, "__await__") else value
                except retry_on as error:
                    last = error
                else:
                    if holds(last):
                        return last
                await asyncio.sleep(pause_seconds or max((now() - began) / 20, 0.01))
    except TimeoutError:
        if not limit.expired():
            raise
        raise _timeout(what, seconds, last, explain) from None


def _timeout(what, seconds, last, explain):
    shown = f"{type(last).__name__}: {last}" if isinstance(last, Exception) else repr(last)
    lines = [f"gave up after {seconds:g} s{what and ': '}{what}", f"last value: {shown}"]
    if explain:
        try:
            lines.append(str(explain()))
        except Exception as error:  # the cluster may be too broken to answer
            lines.append(f"no explanation: {error!r}")
    logs = set()
    for cluster in list(clusters):
        with contextlib.suppress(Exception):  # a test may have damaged the cluster's files
            logs.update(cluster.running_logs())
    for log in sorted(logs):
        with contextlib.suppress(OSError):
            end = log.read_text(errors="replace").splitlines()[-_LOG_LINES:]
            lines += [f"--- {log}", *(line[:_LINE_CHARACTERS_MAX] for line in end)]
    return WaitTimeoutError("\n".join(lines))
