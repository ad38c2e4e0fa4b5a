"""For how long chunkservers have been silent, kept from one leader to the next: leaders may change
more often than a chunkserver that is gone is waited for.

Owns: when a silence is committed, and that it ends when the chunkserver is heard. Invariant: a
leader that is cut off itself counts nothing. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

from metaserver.features.chunkservers.commands.lives import NoteSilences
from metaserver.features.chunkservers.records import Silence
from metaserver.service.health import OWN_SILENCE_SECONDS, Health, Heard
from metaserver.service.passes import every
from metaserver.service.replicator import Replicator

_LOOK_SECONDS = 1.0
# So much is lost at most with a leader, and an outage makes no more commands than needed.
_STEP_SECONDS = 10.0


class Silences:
    """One per process."""

    def __init__(self, replicator: Replicator, health: Health) -> None:
        self._replicator = replicator
        self._health = health

    async def note(self) -> None:

        async def one_pass() -> None:
            state = self._replicator.state
            there = {store for store, c in state.chunkservers.items() if not c.is_removed}
            live = self._health.live()
            news = tuple(
                Silence(store, silent_ms)
                for store in sorted(there)
                if (silent_ms := _to_note(live, store, state.silences)) is not None
            )
            if not news:
                return
            is_cut_off = self._health.heard().is_cut_off
            if not await asyncio.to_thread(is_cut_off, there, OWN_SILENCE_SECONDS):
                await self._replicator.submit(NoteSilences(news))

        await every(_LOOK_SECONDS, one_pass)


def _to_note(heard: Heard, store_id: bytes, noted: Mapping[bytes, Silence]) -> int | None:
    """Milliseconds, if others are known than there should be."""
    known = noted[store_id].silent_ms if store_id in noted else 0
    if heard.unheard_seconds(store_id) <= OWN_SILENCE_SECONDS:
        return 0 if known and store_id in heard.heartbeats else None
    silent_ms = int(1000 * heard.silent_seconds(store_id))
    is_enough = known > 1000 * heard.gone_after_seconds
    if silent_ms < known or (not is_enough and silent_ms >= known + 1000 * _STEP_SECONDS):
        return silent_ms
    return None
