"""Repeats a request of a long download that no task of the cluster would start again."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TypeVar

from curve_py.base.backoff import Backoff
from curve_py.errors import CurveError, ErrorKind

Result = TypeVar("Result")
PATIENCE_SECONDS = 600.0
# Only these prove that a source is gone, has changed or is corrupt. Any other error may pass.
PROOFS = frozenset({ErrorKind.NOT_FOUND, ErrorKind.CONFLICT, ErrorKind.CORRUPT})
# These need the person who waits for the download.
_LASTING = PROOFS | {
    ErrorKind.UNSUPPORTED,
    ErrorKind.HOST_EXHAUSTED,
    ErrorKind.HOST_DENIED,
    ErrorKind.FORBIDDEN,
}
_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX = 0.1, 5.0


@dataclass(slots=True)
class Patience:
    """Retries a source that has answered before. Blocks; several threads may share it."""

    tell: Callable[[str], None]  # gets each cause once
    stopped: threading.Event = field(default_factory=threading.Event)
    _told: set[str] = field(default_factory=set)

    def __call__(self, request: Callable[[], Result]) -> Result:
        deadline = time.monotonic() + PATIENCE_SECONDS
        backoff = Backoff(_PAUSE_SECONDS_MIN, _PAUSE_SECONDS_MAX)
        while True:
            try:
                return request()
            except CurveError as error:
                if error.kind in _LASTING or time.monotonic() > deadline:
                    raise
                if error.message not in self._told:
                    self._told.add(error.message)
                    self.tell(f"{error.message} Trying again for {PATIENCE_SECONDS / 60:g} min.")
                if self.stopped.wait(backoff.next_seconds()):
                    raise
