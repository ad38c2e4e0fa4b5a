"""Keeps a job that hangs from holding up the others.

Reads and writes of volumes and of directories have no timeout. A job tells its `Watch` what each
such call waits for. `Turns` limits how many jobs copy at once, and does not count those that hang.
They keep their buffers, so only a few may hang on the same thing. Any thread.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections import Counter
from collections.abc import Collection, Iterator

from curve_py.backup.parallel import Throttle
from curve_py.errors import BusyError

STALL_SECONDS = 15.0
STALL_REMEDY = "See `curve health` and `curve task list` for the cause."
_STALLED_MAX = 8  # turns, for one cause
_LOOK_SECONDS = 0.5


class Watch:
    """Watches one job for stalls. A *need* is something that the job may wait for, named as a
    message would name it.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._calls: Counter[str] = Counter()
        self._moved_at: dict[str, float] = {}  # only needs with calls

    @contextlib.contextmanager
    def waiting_for(self, need: str) -> Iterator[None]:
        with self._lock:
            self._calls[need] += 1
            self._moved_at.setdefault(need, time.monotonic())
        try:
            yield
        finally:
            with self._lock:
                self._calls[need] -= 1
                self._moved_at[need] = time.monotonic()
                if not self._calls[need]:
                    del self._moved_at[need]

    def stalled_on(self) -> str:
        """The need of which no call has ended for a while, if there is one."""
        limit = time.monotonic() - STALL_SECONDS
        with self._lock:
            return next((need for need, at in self._moved_at.items() if at < limit), "")


class Turns:
    def __init__(self, count: int) -> None:
        self._count = count
        self._holders: list[Watch] = []
        self._changed = threading.Condition()

    @contextlib.contextmanager
    def take(self, watch: Watch, needs: Collection[str], throttle: Throttle) -> Iterator[None]:
        """Raises BusyError if it would only hang as others do, and ClosedError once stopped."""
        with self._changed:
            while True:
                throttle.admit()
                causes = Counter(holder.stalled_on() for holder in self._holders)
                for need in (each for each in needs if causes[each] >= _STALLED_MAX):
                    raise BusyError(stall_message(need), STALL_REMEDY)
                if causes[""] < self._count:
                    break
                self._changed.wait(_LOOK_SECONDS)
            self._holders.append(watch)
        try:
            yield
        finally:
            with self._changed:
                self._holders.remove(watch)
                self._changed.notify()


def stall_message(need: str) -> str:
    return f"It waits for {need}, which has not answered for {STALL_SECONDS:g} s."
