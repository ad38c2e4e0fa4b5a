"""The leader's duty that purges the volumes whose time in the trash is over.

The leader's wall clock alone purges nothing (decision 0041). Either `Clocks` confirms the expiry,
or this process has seen the volume in the trash for its whole retention, by the monotonic clock.
The command carries the time, and the state machine compares it again. A late command thus cannot
purge a volume that was restored meanwhile.
"""

from __future__ import annotations

import asyncio

from curve_py.base import clock
from metaserver.features.trash.commands import ExpireVolume
from metaserver.features.volumes.records import Trashed
from metaserver.service.clocks import Clocks, Earliest
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

_LOOK_SECONDS = 1.0
_PURGES_AT_ONCE = 32
_QUIET_SECONDS = 10.0  # a new leader has heard its witnesses by then


class TrashKeeper:
    """One per process; `run` is a duty of the leader."""

    def __init__(self, replicator: Replicator, clocks: Clocks) -> None:
        self._replicator, self._clocks = replicator, clocks
        self._seen_at: dict[tuple[int, int], float] = {}  # monotonic, by id and time of deletion
        self._waits_since = 0.0
        self._doubt = ""

    def doubt(self) -> str:
        """Why volumes stay beyond their expiry; empty if none does."""
        return self._doubt if clock.monotonic() - self._waits_since > _QUIET_SECONDS else ""

    async def run(self) -> None:
        try:
            await repeat(self._one_pass)
        finally:
            self._doubt = ""

    async def _one_pass(self) -> Pace:
        trash, now, now_ms = self._replicator.state.trash, clock.monotonic(), clock.now_ms()
        keys = ((i, each.deleted_at_ms) for i, each in trash.items())
        self._seen_at = {key: self._seen_at.get(key, now) for key in keys}
        due = {i: each for i, each in trash.items() if each.expires_at_ms <= now_ms}
        watched = {i for i, each in due.items() if self._was_watched(i, each, now)}
        earliest = await self._clocks.earliest() if len(watched) < len(due) else Earliest(0)
        commands = [
            ExpireVolume(i, each.expires_at_ms)
            for i, each in due.items()
            if (i in watched or each.expires_at_ms <= earliest.at_ms) and trash.get(i) is each
        ]
        if not self._doubt:
            self._waits_since = now
        self._doubt = earliest.doubt if len(commands) < len(due) else ""
        await asyncio.gather(*map(self._replicator.submit, commands[:_PURGES_AT_ONCE]))
        return Pace(0 if commands else _LOOK_SECONDS)

    def _was_watched(self, volume_id: int, trashed: Trashed, now: float) -> bool:
        seconds = now - self._seen_at[volume_id, trashed.deleted_at_ms]
        return 1000 * seconds >= trashed.expires_at_ms - trashed.deleted_at_ms
