"""Bounds the true time, for the leader's steps that one wrong clock must not cause (decision 0041).

Two things check the leader's wall clock. The *steady time* runs on the monotonic clock, and follows
a jump of the wall clock only after a day. The other servers are *witnesses*: a server of any
version accepts a signed call only within two minutes of its own time, so each answer and each
heartbeat confirms the leader's clock.

A deadline is set from `latest_ms`, and has passed only if `earliest` says so. Nothing is
replicated. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from itertools import chain, pairwise
from typing import NamedTuple

from curve_py.base import clock
from curve_py.errors import CurveError
from curve_py.parsing.durations import format_duration
from curve_py.proto import meta_pb2 as pb
from curve_py.service.auth import WINDOW_MS, seconds_off
from metaserver.service.health import DOWN_AFTER_SECONDS, Health
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

HOLD_MS = 86_400_000
_LOOK_SECONDS = 2.0
_NAMED_MAX = 5

AskMetaservers = Callable[[], Awaitable[Mapping[str, pb.NodeStatus | CurveError]]]


class Earliest(NamedTuple):
    at_ms: int  # 0 if the witnesses do not confirm the clock
    doubt: str = ""  # why it is before the leader's wall clock, in whole sentences


def last_jump(now_ms: int, logged_ms: Iterable[int]) -> tuple[int, int]:
    """The size and the age of the last day's latest jump in these times, which are newest first.
    A long pause looks like a jump ahead, and counts as one.
    """
    for later_ms, earlier_ms in pairwise(chain([now_ms], logged_ms)):
        if now_ms - later_ms >= HOLD_MS:
            break
        if not -WINDOW_MS <= later_ms - earlier_ms <= HOLD_MS:
            return later_ms - earlier_ms, max(0, now_ms - later_ms)
    return 0, 0


def _monotonic_ms() -> int:
    return round(1000 * clock.monotonic())


class Clocks:
    """One per process; `run` is a duty of the leader, and precedes those that record events."""

    def __init__(self, replicator: Replicator, health: Health, ask: AskMetaservers) -> None:
        self._replicator, self._health, self._ask = replicator, health, ask
        # Each offset is a time minus the monotonic time.
        self._wall_offset_ms = self._steady_offset_ms = clock.now_ms() - _monotonic_ms()
        self._jumped_at_ms = _monotonic_ms()
        self._is_anchored = False  # several machines have confirmed the steady time
        self._refused_by_ms = 0  # how far the clock may be behind, while it is not anchored

    async def run(self) -> None:
        self._begin()

        async def one_pass() -> Pace:
            self._read()
            if not self._is_anchored and (self._refused_by_ms or len(self._servers()) > 1):
                await self.earliest()
            return Pace(_LOOK_SECONDS)

        await repeat(one_pass)

    def latest_ms(self) -> int:
        wall_ms, steady_ms = self._read()
        return max(wall_ms + self._refused_by_ms, steady_ms)

    async def earliest(self) -> Earliest:
        """Asks the other metaservers."""
        before = self._read()
        jumped_at_ms = self._jumped_at_ms
        answers = await self._ask()
        self._read()
        if jumped_at_ms != self._jumped_at_ms:
            return Earliest(0, "The leader's clock has just jumped.")
        failures = {a: each for a, each in answers.items() if isinstance(each, CurveError)}
        is_outvoted = 2 * len(failures) >= len(answers)
        if not self._is_anchored:
            offs = map(seconds_off, failures.values() if is_outvoted else ())
            self._refused_by_ms = 1000 * max(offs, default=0)
        if is_outvoted:
            return Earliest(0, _dissent(failures))
        servers = self._servers()
        silent = sorted(name for name, is_heard in servers.items() if not is_heard)
        if silent and 2 * len(silent) >= len(servers):
            names = ", ".join(silent[:_NAMED_MAX])
            return Earliest(0, f"No chunkserver on {names} confirms the leader's clock.")
        if len(servers) > 1 and not self._is_anchored:
            self._is_anchored, self._steady_offset_ms = True, self._wall_offset_ms
            return Earliest(before[0])
        wall_ms, steady_ms = before
        if wall_ms <= steady_ms:
            return Earliest(wall_ms)
        left_ms = max(0, self._jumped_at_ms + HOLD_MS - _monotonic_ms())
        return Earliest(
            steady_ms,
            f"The leader's clock has jumped ahead by {_about(wall_ms - steady_ms)}, or the cluster "
            f"was off or idle for so long. The new time counts in {_about(left_ms)}.",
        )

    def _begin(self) -> None:
        """A new leader has only the times of the events to compare its clock with."""
        now_ms, events = clock.now_ms(), self._replicator.state.events
        size_ms, age_ms = last_jump(now_ms, (each.at_ms for each in events.newest_first()))
        self._wall_offset_ms = now_ms - _monotonic_ms()
        self._steady_offset_ms = self._wall_offset_ms - size_ms
        self._jumped_at_ms = _monotonic_ms() - age_ms
        self._is_anchored, self._refused_by_ms = False, 0

    def _read(self) -> tuple[int, int]:
        """The wall time and the steady time."""
        wall_ms, monotonic_ms = clock.now_ms(), _monotonic_ms()
        offset_ms = wall_ms - monotonic_ms
        if abs(offset_ms - self._wall_offset_ms) > WINDOW_MS:
            self._jumped_at_ms = monotonic_ms
        self._wall_offset_ms = offset_ms
        has_lasted = monotonic_ms - self._jumped_at_ms >= HOLD_MS
        if has_lasted or abs(offset_ms - self._steady_offset_ms) <= WINDOW_MS:
            self._steady_offset_ms = offset_ms
        return wall_ms, monotonic_ms + self._steady_offset_ms

    def _servers(self) -> dict[str, bool]:
        """Whether each machine with chunkservers was heard lately, and since the last jump."""
        since = max(self._jumped_at_ms / 1000, clock.monotonic() - DOWN_AFTER_SECONDS)
        heard: dict[str, bool] = {}
        for store in self._replicator.state.chunkservers.values():
            if not store.is_removed:
                heartbeat = self._health.heartbeat(store.store_id)
                is_heard = heartbeat is not None and heartbeat.received_at >= since
                heard[store.server] = heard.get(store.server, False) or is_heard
        return heard


def _dissent(failures: Mapping[str, CurveError]) -> str:
    told = []
    for address, error in list(failures.items())[:_NAMED_MAX]:
        if seconds := seconds_off(error):
            told.append(f"that of {address} differs by {_about(1000 * seconds)}")
        else:
            told.append(f"{address} does not answer")
    return f"No majority of the metaservers confirms the leader's clock: {', '.join(told)}."


def _about(duration_ms: int) -> str:
    unit_ms = 3_600_000 if duration_ms >= 3_600_000 else 60_000
    return format_duration(max(1, round(duration_ms / unit_ms)) * unit_ms // 1000)
