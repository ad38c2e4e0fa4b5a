"""The virtual source of curve_py.base.clock. Only the virtual loop and the test move it."""

import asyncio

from curve_py.base import clock
from harness.virtual import threads

EPOCH_SECONDS = 1_800_000_000  # the wall time at which every simulation begins
_UPTIME_SECONDS = 100_000  # the product takes the monotonic time 0 for "long ago"


class VirtualClock:
    def __init__(self):
        self.seconds = 0.0  # since the simulation began

    def monotonic(self):
        return _UPTIME_SECONDS + self.seconds

    def time_ns(self):
        return EPOCH_SECONDS * 10**9 + round(self.seconds * 1e9)

    def sleep(self, seconds):
        if threads.is_worker():
            threads.block_on(asyncio.sleep(seconds))
        else:
            self.seconds += seconds


def advance(seconds):
    """Lets time pass while nothing runs. To the servers of a running loop, this is a stall."""
    clock.source.seconds += seconds


def advance_to(seconds):
    """Sets the time since the beginning of the test."""
    clock.source.seconds = seconds
