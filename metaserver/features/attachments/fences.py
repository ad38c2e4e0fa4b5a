"""The leader's duty that carries fences to the copysets (R12).

It finishes every attach and detach, also those that an earlier leader began. Thread: the asyncio
loop.
"""

from __future__ import annotations

from curve_py.base import clock
from curve_py.errors import NoSpaceError
from metaserver.domain.ports import ChunkserverGateway
from metaserver.domain.reach import fenced_copysets
from metaserver.features.attachments.commands.attaching import ConfirmFenced
from metaserver.service.commander import order_fence
from metaserver.service.health import Health
from metaserver.service.passes import for_each
from metaserver.service.replicator import Replicator

# Of each pool: a copyset without a majority holds up whatever its pool waits for, and no other.
_FENCES_AT_ONCE = 32
_ROUND_SECONDS = 10.0


class Fences:
    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health

    async def run(self) -> None:
        await for_each(
            self._replicator.watches,
            lambda: self._replicator.state.unfenced_volumes(),
            self._fence,
            _FENCES_AT_ONCE,
            lambda volume_id: self._replicator.state.volumes[volume_id].pool_id,
        )

    async def _fence(self, volume_id: int) -> bool:
        state = self._replicator.state
        volume = state.volumes.get(volume_id)
        if volume is None or volume.fenced_seq >= volume.fence_seq:
            self._health.fence_refused.pop(volume_id, None)
            return False
        if not state.pools[volume.pool_id].is_ready:
            return False
        seq = volume.fence_seq
        kept_until = clock.monotonic() + _ROUND_SECONDS

        def still_wanted() -> bool:
            """Fences only rise: what all have applied counts, whatever was added meanwhile. Where
            some take long, the others get the newest.
            """
            now = self._replicator.state.volumes.get(volume_id)
            return now is not None and (now.fence_seq == seq or clock.monotonic() < kept_until)

        copysets = fenced_copysets(state, volume)
        try:
            fenced = await order_fence(
                lambda: self._replicator.state,
                self._health,
                self._gateway,
                volume,
                copysets,
                still_wanted,
            )
        except NoSpaceError as error:  # told to whoever waits; tried again with the next pass
            self._health.fence_refused[volume_id] = error
            return False
        self._health.fence_refused.pop(volume_id, None)
        if fenced:
            await self._replicator.submit(ConfirmFenced(volume_id, seq))
        return True
