"""Opens the headroom of a full pool for one volume, so that its files can be deleted.

Each store keeps its own headroom and its own list of open volumes, in memory
(native/copyset/space/headroom.h). This module only passes the order to the stores of the volume's
pool, and changes no state of the metaservers. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio

from curve_py.base.types import HEADROOM_SECONDS_MAX
from curve_py.errors import InvalidError
from curve_py.proto import meta_pb2 as pb
from metaserver.domain.event_texts import Text
from metaserver.domain.ports import ChunkserverGateway, UnreachableError
from metaserver.features.chunkservers.inspections import stores_of_pool, unreachable_store
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.volumes.records import Volume
from metaserver.service.audit import record_change
from metaserver.service.health import Health
from metaserver.service.replicator import Replicator


class Headroom:
    """One per process."""

    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health

    async def open(self, volume: Volume, seconds: int, automatic: bool) -> pb.VolumeHeadroom:
        """An automatic request reaches the stores only if one of them is full.

        Raises InvalidError.
        """
        if seconds > HEADROOM_SECONDS_MAX:
            raise InvalidError(f"The headroom stays open for at most {HEADROOM_SECONDS_MAX} s.")
        state = self._replicator.state
        chunkservers = stores_of_pool(state, volume.pool_id)
        answer = pb.VolumeHeadroom(
            pool=state.pools[volume.pool_id].name, full=any(map(self._is_full, chunkservers))
        )
        if automatic and not answer.full:
            return answer
        usable_bytes: list[int] = []

        async def ask(each: Chunkserver) -> None:
            try:
                usable_bytes.append(
                    await self._gateway.open_headroom(
                        each.admin_address, each.store_id, volume.data_id, seconds, automatic
                    )
                )
            except UnreachableError as error:
                answer.unreachable.append(unreachable_store(each, error))

        await asyncio.gather(*map(ask, chunkservers))
        await record_change(
            self._replicator, Text("volume.headroom", volume.name, f"for {seconds} s")
        )
        answer.usable_bytes = min(usable_bytes, default=0)
        answer.unreachable.sort(key=lambda store: store.store_id)
        return answer

    def _is_full(self, chunkserver: Chunkserver) -> bool:
        heartbeat = self._health.heartbeat(chunkserver.store_id)
        return heartbeat is not None and heartbeat.report.usage.full
