"""The control plane's only clock. A ruff rule in pyproject.toml forbids reading another one there.

Tests replace `source` with virtual time, which their event loop follows too, so `asyncio.sleep` and
`asyncio.timeout` always agree with this module. Any thread.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

source = time


def monotonic() -> float:
    """Seconds since an arbitrary moment, for durations and deadlines within one process."""
    return source.monotonic()


def now() -> float:
    """Seconds since 1970. An administrator can set this time back."""
    return source.time_ns() / 1e9


def now_ms() -> int:
    """Like `now`, in the milliseconds that records and messages use."""
    return source.time_ns() // 1_000_000


def sleep(seconds: float) -> None:
    """Blocks the calling thread."""
    source.sleep(seconds)


def attempts(seconds: float, pause_seconds: float) -> Iterator[None]:
    """Yields at once, and again after each pause until the time is over. Blocks."""
    deadline = monotonic() + seconds
    yield
    while monotonic() < deadline:
        sleep(pause_seconds)
        yield


def poll(condition: Callable[[], object], seconds: float, pause_seconds: float) -> bool:
    """Returns whether the condition came to hold in time. Blocks."""
    return any(condition() for _ in attempts(seconds, pause_seconds))


def poll_pause(began: float) -> float:
    """Seconds until the next look at work that began at this monotonic time.

    The pause is a small share of the time so far, so that the end of short work is noticed soon
    and long work costs one call a second.
    """
    return min(max((monotonic() - began) / 25, 0.04), 1.0)
