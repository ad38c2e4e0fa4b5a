"""Resolves the names in the metaservers' peer addresses, which the native code cannot do.

A name that does not resolve keeps its last address. Before it has one, the native node gets the
name itself: it cannot dial that, but still accepts the peer's connection. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import replace

from curve_py.errors import ConfigError
from curve_py.parsing.addresses import is_numeric, numeric_address, resolving
from metaserver.features.members.records import Member

_log = logging.getLogger(__name__)

_START_SECONDS = 2.0
_AGAIN_SECONDS = 5.0


class PeerNames:
    def __init__(self, configured: Sequence[Member]) -> None:
        self._configured = configured
        given = sorted({member.peer_address for member in configured})
        self._numeric = {each: numeric_address(each) for each in given if is_numeric(each)}
        self._names = [each for each in given if each not in self._numeric]
        self._failing: set[str] = set()

    def members(self) -> list[Member]:
        return [
            replace(m, peer_address=self._numeric.get(m.peer_address, m.peer_address))
            for m in self._configured
        ]

    async def resolve(self) -> None:
        """Waits only briefly, so that a slow name does not hold up the start."""
        lookups = (asyncio.wait_for(self._look_up(name), _START_SECONDS) for name in self._names)
        await asyncio.gather(*lookups, return_exceptions=True)

    async def follow(self, on_change: Callable[[list[Member]], None]) -> None:
        """Resolves each name again and again, until it is cancelled."""

        async def follow_one(name: str) -> None:
            while True:
                if await self._look_up(name):
                    on_change(self.members())
                await asyncio.sleep(_AGAIN_SECONDS)

        await asyncio.gather(*map(follow_one, self._names))

    async def _look_up(self, name: str) -> bool:
        """Returns whether the name has a new address."""
        try:
            address = await asyncio.wrap_future(resolving(name))
        except ConfigError:
            if name not in self._failing:
                _log.warning("the name of a metaserver does not resolve", extra={"peer": name})
            self._failing.add(name)
            return False
        self._failing.discard(name)
        is_new, self._numeric[name] = self._numeric.get(name) != address, address
        return is_new
