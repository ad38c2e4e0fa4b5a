"""Runs the blocking steps of a copy on several threads, in bounded memory and at a limited rate."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import TypeVar

from curve_py.backup.blocks import WINDOW_BYTES
from curve_py.errors import ClosedError

Item = TypeVar("Item")
Result = TypeVar("Result")
STEP_BYTES_MAX = 8 * WINDOW_BYTES
SMALL_THREADS = 24


def in_order(
    work: Callable[[Item], Result],
    items: Iterable[Item],
    thread_count: int = 8,
    throttle: Throttle | None = None,
    is_small: Callable[[Item], bool] = lambda _item: False,
) -> Generator[Result]:
    """Like `map`, on threads. Unlike `Executor.map`, it takes only a few items ahead.

    A small item needs little memory and mostly waits for a round trip, so more of those run at
    once. If it ends early, it stops `throttle`, so that Ctrl-C does not wait for threads that are
    held back.
    """
    running: deque[tuple[Future[Result], bool]] = deque()
    threads, small_threads = ThreadPoolExecutor(thread_count), ThreadPoolExecutor(SMALL_THREADS)

    def is_full() -> bool:
        large_count = sum(not small for _, small in running)
        return large_count >= 2 * thread_count or len(running) - large_count >= 2 * SMALL_THREADS

    try:
        for item in items:
            small = is_small(item)
            running.append(((small_threads if small else threads).submit(work, item), small))
            while is_full():
                yield running.popleft()[0].result()
        while running:
            yield running.popleft()[0].result()
    except BaseException:
        if throttle is not None:
            throttle.stopped.set()
        raise
    finally:
        small_threads.shutdown(wait=False, cancel_futures=True)
        threads.shutdown(cancel_futures=True)
        small_threads.shutdown()


class Throttle:
    """The rate limit of one copy, and the signal that stops it. Any thread."""

    def __init__(self, bytes_per_second: int = 0) -> None:
        self._bytes_per_second = bytes_per_second  # 0: no limit
        self._free_at = 0.0
        self._lock = threading.Lock()
        self.stopped = threading.Event()
        # A step takes about a second at most, so that a low rate does not come in long bursts.
        self.step_bytes = min(
            STEP_BYTES_MAX,
            max(1, (bytes_per_second or STEP_BYTES_MAX) // WINDOW_BYTES) * WINDOW_BYTES,
        )

    def admit(self, size_bytes: int = 0) -> None:
        """Waits until so many more bytes may be moved. Raises ClosedError once it is stopped."""
        seconds = 0.0
        if self._bytes_per_second and size_bytes:
            with self._lock:
                now = time.monotonic()
                self._free_at = max(self._free_at, now) + size_bytes / self._bytes_per_second
                seconds = self._free_at - now
        if self.stopped.wait(seconds):
            raise ClosedError("The transfer was stopped.")
