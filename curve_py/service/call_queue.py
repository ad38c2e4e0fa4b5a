"""Admission control of a metaserver, which keeps time free for heartbeats.

All handlers share one loop, and gRPC needs several turns of it to deliver a call. Ordinary calls
therefore start a few at a time, in short slots, and a slot that overruns is followed by a rest.
Urgent calls never wait here. Invariant: a call waits for about half its time at most, because work
that is begun later would end after its caller has left. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections import Counter, OrderedDict

from curve_py.base import clock
from curve_py.errors import BusyError

# Signs of life, and the calls for which a user's I/O waits. All are cheap.
URGENT_METHODS = frozenset(
    {
        "FollowShares",
        "GatewayHeartbeat",
        "GetMemberView",
        "GetNodeStatus",
        "Heartbeat",
        "HoldName",
        "RegisterChunkserver",
        "ReportDiskFault",
        "ReportFindings",
        "ReportMisses",
        "ShareHeartbeat",
        "TakeHostOrder",
        "TakeShare",
        "TakeSyncOrders",
        "WorkerHeartbeat",
    }
)
WAITING_MAX = 50_000  # calls, and as many streams
_SLOT_SECONDS = 0.002
_OVERRUN_SECONDS = 0.05
_REST_SECONDS_MAX = 0.25
_STARTS_MAX = 8  # in one slot

_Lane = OrderedDict[asyncio.Event, None]


class CallQueue:
    def __init__(self) -> None:
        # The two lanes take turns, so that thousands of returning watches hold up no command.
        self._calls: _Lane = OrderedDict()
        self._streams: _Lane = OrderedDict()
        self._lanes = [self._calls, self._streams]
        self._starts_max = 1  # it grows while slots are used up and end in time
        self._starts_left = 0
        self._is_pacing = False  # a slot or a rest is under way
        self._urgent_counts: Counter[str] = Counter()

    def take_busiest(self) -> str | None:
        """The urgent method with the most calls since the last time."""
        counts, self._urgent_counts = self._urgent_counts, Counter()
        return max(counts, key=counts.__getitem__, default=None)

    async def wait(self, method: str, seconds_left: float | None, *, is_stream: bool) -> None:
        """Returns when the handler may start. Raises BusyError."""
        if method.rpartition("/")[2] in URGENT_METHODS:
            self._urgent_counts[method] += 1
            return
        if not self._is_pacing:
            self._begin_slot()
        if self._starts_left:
            self._starts_left -= 1
            return
        lane, turn = self._streams if is_stream else self._calls, asyncio.Event()
        if len(lane) >= WAITING_MAX:
            raise _busy()
        lane[turn] = None
        try:
            async with asyncio.timeout(None if seconds_left is None else seconds_left / 2):
                await turn.wait()
        except TimeoutError:
            raise _busy() from None
        finally:
            lane.pop(turn, None)

    def _begin_slot(self) -> None:
        self._is_pacing, self._starts_left = True, self._starts_max
        while self._starts_left and any(self._lanes):
            self._lanes.reverse()
            next(filter(None, self._lanes)).popitem(last=False)[0].set()
            self._starts_left -= 1
        asyncio.get_running_loop().call_later(_SLOT_SECONDS, self._end_slot, clock.monotonic())

    def _end_slot(self, began: float) -> None:
        seconds = clock.monotonic() - began
        if seconds > _OVERRUN_SECONDS:
            self._starts_max, self._starts_left = 1, 0
            asyncio.get_running_loop().call_later(min(seconds / 2, _REST_SECONDS_MAX), self._resume)
            return
        if not self._starts_left:
            self._starts_max = min(self._starts_max + 1, _STARTS_MAX)
        self._resume()

    def _resume(self) -> None:
        self._is_pacing = False
        if any(self._lanes):
            self._begin_slot()


def _busy() -> BusyError:
    return BusyError(
        "The metaserver is overloaded.", "Try again. If this lasts, give the metaservers more CPU."
    )
