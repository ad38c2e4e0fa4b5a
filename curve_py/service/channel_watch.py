"""Lets channels notice a changed credential while they are idle or only wait on a stream.

One thread serves all channels of a process, and exits with the last of them. Any thread.
"""

from __future__ import annotations

import os
import threading
import weakref
from collections.abc import Callable

from curve_py.base import supervisor

INTERVAL_SECONDS = 1.0


class _Watch:
    def __init__(self) -> None:
        self._reset()
        os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._lock = threading.RLock()  # a signal handler may close a channel
        self._checks: set[weakref.WeakMethod[Callable[[], None]]] = set()
        self._stop: threading.Event | None = None

    def add(self, check: Callable[[], None]) -> None:
        """Calls the bound method `check` until it is removed or its object is collected."""
        with self._lock:
            if self._stop is None:
                stop = threading.Event()
                supervisor.keep_in_thread("curve-channels", self._run, stop)
                self._stop = stop
            self._checks.add(weakref.WeakMethod(check))

    def remove(self, check: Callable[[], None]) -> None:
        self._discard(weakref.WeakMethod(check))

    def _discard(self, reference: weakref.WeakMethod[Callable[[], None]]) -> None:
        with self._lock:
            self._checks.discard(reference)
            if not self._checks and (stop := self._stop):
                self._stop = None
                stop.set()

    def _run(self, stop: threading.Event) -> None:
        while not stop.wait(INTERVAL_SECONDS):
            self._check_all()

    def _check_all(self) -> None:
        for reference in self._checks.copy():
            if check := reference():
                check()
            else:
                self._discard(reference)


watch = _Watch()
