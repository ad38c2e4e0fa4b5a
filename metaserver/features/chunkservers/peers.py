"""The leader's duties that keep chunkservers in touch with each other, and with the leader.

Everything that they send is idempotent, so a new leader just goes on. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging

from curve_py.base import clock
from metaserver.domain.cluster import VERSIONS_AHEAD, RaiseVersions
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import ChunkserverGateway, UnreachableError
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.service.health import Health
from metaserver.service.passes import Pace, every, on_change, repeat, soon
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_LOOK_SECONDS = 1.0
_PEERS_AGAIN_SECONDS = 5.0  # by then a heartbeat has confirmed the table, unless it was lost


class Peers:
    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._complaints: dict[bytes, str] = {}
        # By store: the table of peers that it has acknowledged, and when.
        self._peers_told: dict[bytes, tuple[int, float]] = {}
        self._peers: tuple[int, list[tuple[bytes, str]]] = (-1, [])  # the table, with its version

    async def be_reached(self) -> None:
        """Metaservers elect by ports and clocks of their own: who leads may be cut off from all
        others, or refuse them because its time is wrong.
        """

        async def one_pass() -> None:
            chunkservers = self._replicator.state.chunkservers.values()
            there = {c.store_id for c in chunkservers if not c.is_removed}
            if await asyncio.to_thread(self._health.heard().is_cut_off, there):
                why = "chunkservers do not reach this one: see clock, network"
                self._replicator.hand_over(why, for_long=True)

        await every(_LOOK_SECONDS, one_pass)

    async def keep_peers(self) -> None:
        """Every chunkserver that is up has the newest table of addresses."""

        async def one_pass() -> Pace:
            state = self._replicator.state
            version = state.counters.topology_version
            stale = [
                chunkserver
                for chunkserver in state.chunkservers.values()
                if self._needs_peers(chunkserver.store_id, version)
            ]
            newest = max(map(self._peers_version, stale), default=0)
            if newest > version:  # it would be taken for an order that was overtaken
                await self._replicator.submit(RaiseVersions(newest + VERSIONS_AHEAD))
            untold = [c for c in stale if not self._was_just_told(c.store_id)]
            await asyncio.gather(*map(self._set_peers, untold))
            return soon() if stale else on_change()  # until each says that it has the table

        await repeat(one_pass, self._replicator.watches.servers())

    def _needs_peers(self, store_id: bytes, version: int) -> bool:
        heartbeat = self._health.heartbeat(store_id)
        return (
            heartbeat is not None
            and heartbeat.topology_version != version
            and self._health.state_of(store_id) is StoreState.UP
        )

    def _was_just_told(self, store_id: bytes) -> bool:
        version, at = self._peers_told.get(store_id, (-1, 0.0))
        is_newest = version == self._replicator.state.counters.topology_version
        return is_newest and clock.monotonic() < at + _PEERS_AGAIN_SECONDS

    def _peers_version(self, chunkserver: Chunkserver) -> int:
        heartbeat = self._health.heartbeat(chunkserver.store_id)
        return heartbeat.topology_version if heartbeat else 0

    async def ensure(self, chunkserver: Chunkserver) -> bool:
        """Whether the chunkserver has the newest table now."""
        version = self._replicator.state.counters.topology_version
        return self._peers_version(chunkserver) == version or await self._set_peers(chunkserver)

    async def _set_peers(self, chunkserver: Chunkserver) -> bool:
        state = self._replicator.state
        if self._peers[0] != state.counters.topology_version:
            there = (c for c in state.chunkservers.values() if not c.is_removed)
            self._peers = (
                state.counters.topology_version,
                [(c.store_id, c.data_address) for c in there],
            )
        version, peers = self._peers
        try:
            await self._gateway.set_peers(
                chunkserver.admin_address, chunkserver.store_id, version, peers
            )
        except UnreachableError as error:
            self.complain(chunkserver.store_id, "peers are not set yet", error)
            return False
        self._complaints.pop(chunkserver.store_id, None)
        self._peers_told[chunkserver.store_id] = version, clock.monotonic()
        return True

    def complain(self, store_id: bytes, what: str, error: UnreachableError) -> None:
        """Once per chunkserver and reason, not at every try."""
        text = f"{what}: {error}"
        if self._complaints.get(store_id) != text:
            self._complaints[store_id] = text
            _log.warning(what, extra={"store": store_id, "error": str(error)})
