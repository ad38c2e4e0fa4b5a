"""Tells an object that keeps failing from an outage of its server.

Both give the same errors. So each failure is followed by a request for something else, the
*witness*. An object is *suspect* while it fails and the witness is delivered, and counts as corrupt
once that has lasted. A failed witness ends the suspicion, so an outage never proves anything.

The suspects belong to the process, because each attempt of a job opens its repository anew. Calls
block. Any thread.
"""

from __future__ import annotations

import math
import random
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from curve_py.backup.blocks import Range
from curve_py.base import clock
from curve_py.base.backoff import Backoff
from curve_py.errors import CorruptError, CurveError, UnavailableError

_Result = TypeVar("_Result")

SUSPECT_SECONDS = 60.0
LOAD_SUSPECT_SECONDS = 600.0  # longer, because a failed load gives its volume's users I/O errors
_FAILURES_MIN = 4
_FORGET_SECONDS = 300.0  # without a failure; a request that times out takes over a minute
_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.1, 5.0


class RequestFailedError(UnavailableError):
    """The server was reached and does not throttle, so the cause may lie in the object."""


class ArchivedError(UnavailableError):
    """The server says that the object is in a storage class from which it cannot be read."""


class SuspectError(UnavailableError):
    """The object has failed while others are delivered, but not for long yet."""


class UnreadableError(CorruptError):
    """The object is archived, or keeps failing while others are delivered."""


@dataclass(slots=True)
class _Suspect:
    since: float
    failed_at: float = 0.0
    failure_count: int = 0
    span: tuple[int, float] = (0, 0)  # the first and the end offset of the last failure


_lock = threading.Lock()
_suspects: dict[tuple[str, str], _Suspect] = {}


@dataclass(frozen=True, slots=True)
class Trial:
    """The requests for one object."""

    server: str  # its URL
    failure: str  # like "The object X cannot be read"
    remedy: str
    witness: Callable[[], object]
    seconds: float
    evidence: type[UnavailableError] = RequestFailedError

    def attempt(self, request: Callable[[], _Result], part: Range = (0, 0)) -> _Result:
        """Makes the request once. `part` is what it reads; the size 0 stands for all."""
        name, span = (self.server, self.failure), (part[0], sum(part) if part[1] else math.inf)
        try:
            result = request()
        except UnavailableError as error:
            verdict = self._judge(error, span)
            if not isinstance(verdict, SuspectError | UnreadableError):
                with _lock:
                    _suspects.pop(name, None)
            raise verdict from None
        with _lock:  # the other parts of a rotten object are often intact
            known = _suspects.get(name)
            if known and span[0] <= known.span[0] <= known.span[1] <= span[1]:
                del _suspects[name]
        return result

    def _judge(self, error: UnavailableError, span: tuple[int, float]) -> CurveError:
        if not isinstance(error, self.evidence):
            return error
        try:
            self.witness()
        except CurveError as outage:
            return outage if isinstance(outage, UnavailableError) else error
        now = clock.monotonic()
        with _lock:
            for old in [n for n, s in _suspects.items() if s.failed_at < now - _FORGET_SECONDS]:
                del _suspects[old]
            suspect = _suspects.setdefault((self.server, self.failure), _Suspect(now))
            suspect.failed_at, suspect.span = now, span
            suspect.failure_count += 1
            lasts = suspect.failure_count >= _FAILURES_MIN and now >= suspect.since + self.seconds
        message = f"{self.failure}, although its server delivers other data."
        if lasts:
            return UnreadableError(message, self.remedy)
        return SuspectError(message, "Check the server's disks and its log.")


def until_judged(request: Callable[[], _Result]) -> _Result:
    """Repeats a request while its object is suspect."""
    backoff = Backoff(_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX)
    while True:
        try:
            return request()
        except SuspectError:
            clock.sleep(backoff.next_seconds())


def read_image(
    read: Callable[[int, int], bytes], name: str, size_bytes: int, offset: int, size: int
) -> bytes:
    """Reads a part of a remote image for a load. Its witness is another part, if possible a later
    one, because a cache may still have the earlier ones while the server is away.
    """
    if size >= size_bytes:
        return read(offset, size)

    def witness() -> None:
        first, end = (offset + size, size_bytes) if offset + size < size_bytes else (0, offset)
        count = min(size, end - first)
        read(random.randint(first, end - count), count)

    trial = Trial(
        name,
        f"The {size} bytes at offset {offset} of {name} cannot be read",
        "Repair the image on its server, or import another copy.",
        witness,
        LOAD_SUSPECT_SECONDS,
        UnavailableError,
    )
    return trial.attempt(lambda: read(offset, size))
