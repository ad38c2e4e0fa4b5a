"""The pauses between retries. They are random, so that clients that failed together do not return
together. Jitter only shortens a pause, so a stated limit holds. Any thread; one for each Backoff.
"""

from __future__ import annotations

import random

# A program that seeds the shared generator would give all its copies the same pauses.
_random = random.SystemRandom()


def jittered(seconds: float) -> float:
    """Between half and all of `seconds`."""
    return _random.uniform(seconds / 2, seconds)


class Backoff:
    """Pauses that grow by `factor` with each failure."""

    def __init__(self, first_seconds: float, seconds_max: float, factor: float = 2.0) -> None:
        self._first_seconds = self._seconds = first_seconds
        self._seconds_max = seconds_max
        self._factor = factor

    def next_seconds(self) -> float:
        seconds = self._seconds
        self._seconds = min(seconds * self._factor, self._seconds_max)
        return jittered(seconds)

    def reset(self) -> None:
        self._seconds = self._first_seconds
