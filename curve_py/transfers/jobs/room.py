"""Holds the background writes of a load to the room that the leader gives it. Any thread."""

from __future__ import annotations

import threading
import time
from collections import deque

from curve_py.backup.parallel import Throttle
from curve_py.base.types import BLOCK_BYTES
from curve_py.errors import NoSpaceError

_LAG_SECONDS = 3.0  # after which a write shows in the leader's figure
_PAUSE_SECONDS = 0.1


class Room:
    def __init__(self, throttle: Throttle) -> None:
        self._throttle = throttle
        self._bytes: int | None = None  # None: no limit is known
        self._lock = threading.Lock()
        self._recent: deque[tuple[float, int]] = deque()
        self._recent_bytes = 0

    def set(self, room_bytes: int | None) -> None:
        self._bytes = room_bytes

    def check(self) -> None:
        """Raises NoSpaceError."""
        if self._bytes is not None and self._bytes < BLOCK_BYTES:
            raise NoSpaceError(
                "A store of the pool is nearly full, and the load leaves the rest to the volumes "
                "in use.",
                "Free space in the pool, or add chunkservers.",
            )

    def admit(self, size_bytes: int) -> int:
        """Returns how many of these bytes may be written now. Waits until recent writes are
        accounted for, if need be. Raises CurveError.
        """
        while not (granted := self._grant(size_bytes)):
            self.check()
            self._throttle.stopped.wait(_PAUSE_SECONDS)
            self._throttle.admit()
        return granted

    def _grant(self, size_bytes: int) -> int:
        with self._lock:
            now, room_bytes = time.monotonic(), self._bytes
            while self._recent and self._recent[0][0] < now - _LAG_SECONDS:
                self._recent_bytes -= self._recent.popleft()[1]
            if room_bytes is not None:
                left_bytes = max(0, room_bytes - self._recent_bytes)
                size_bytes = min(size_bytes, left_bytes - left_bytes % BLOCK_BYTES)
            self._recent.append((now, size_bytes))
            self._recent_bytes += size_bytes
            return size_bytes
