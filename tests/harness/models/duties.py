"""A leader that does its duties over chunkservers that answer as the test says."""

from __future__ import annotations

import asyncio
import itertools
from typing import Any

from curve_py.proto import common_pb2 as pb
from harness.wait import eventually_async
from metaserver.domain.ports import CopysetOutcome, Genesis
from metaserver.entrypoints.bootstrap import basic_duties
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.records import Attached, Attachment, AttachMode
from metaserver.features.chunkservers.commands.lives import RegisterChunkserver
from metaserver.features.pools.commands import CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.volumes.commands.lifecycle import CreateVolume
from metaserver.features.volumes.records import Volume
from metaserver.service.health import Health
from metaserver.service.replicator import Replicator

STORES = tuple(bytes([n + 1]) * 16 for n in range(3))


class Chunkservers:
    """ports.ChunkserverGateway, as far as the duties use it."""

    def __init__(self) -> None:
        self.slow: dict[bytes, asyncio.Event] = {}  # they answer once it is set
        self.ill: set[int] = set()  # pools, or copysets, that have no leader
        self.deletions: list[tuple[int, int]] = []  # applied: volume, copyset
        self.refused: set[int] = set()  # volumes for whose fences there is no room
        self.fence_seconds = 0.0  # until one is applied
        self.peers_versions: dict[bytes, int] = {}  # of the last tables
        self.held: dict[int, int] = {}  # by data id, the bytes on each store

    async def _reach(self, store: bytes) -> None:
        await asyncio.sleep(0)
        if store in self.slow:
            await self.slow[store].wait()

    async def volumes_bytes(self, address: str, store: bytes, ids: list[int]) -> list[int]:
        await self._reach(store)
        return [self.held.get(each, 0) for each in ids]

    async def set_peers(self, address: str, store: bytes, version: int, peers: Any) -> None:
        await asyncio.sleep(0)
        self.peers_versions[store] = version

    async def form_copysets(self, address: str, store: bytes, copysets: list[Genesis]) -> set[int]:
        await self._reach(store)
        return {copyset.copyset_id for copyset in copysets}

    async def fence_volume(
        self, address: str, store: bytes, volume: int, fence: Any, copysets: list[int]
    ) -> CopysetOutcome:
        if volume in self.refused:
            return CopysetOutcome((), (), tuple(copysets))
        await asyncio.sleep(self.fence_seconds)
        return await self.delete_volume(address, store, volume, copysets)

    async def delete_volume(
        self, address: str, store: bytes, volume: int, copysets: list[int]
    ) -> CopysetOutcome:
        await self._reach(store)
        ill = [copyset for copyset in copysets if {copyset, copyset >> 32} & self.ill]
        applied = [copyset for copyset in copysets if copyset not in ill]
        self.deletions += [(volume, copyset) for copyset in applied]
        return CopysetOutcome(tuple(applied), tuple((copyset, None) for copyset in ill))


class Leader:
    """One metaserver that leads."""

    def __init__(self, group: Any) -> None:
        self.group = group
        self.node = group.node(b"a" * 16)
        self.chunkservers = Chunkservers()
        self.replicator = Replicator(self.node, {})
        self.health = Health()
        self.replicator.duties = basic_duties(self.replicator, self.chunkservers, self.health)
        self._stop = asyncio.Event()
        self._running: asyncio.Task[None] | None = None
        self._requests = itertools.count(1)

    def request(self) -> bytes:
        return next(self._requests).to_bytes(16, "big")

    async def start(self) -> None:
        self.replicator.start()
        self._running = asyncio.create_task(self.replicator.run(self._stop))
        self.group.elect(self.node)
        await eventually_async(lambda: self.replicator.is_serving)
        for number, store in enumerate(STORES):
            address = f"10.0.0.{number + 1}:1"
            await self.replicator.submit(
                RegisterChunkserver(store, address, address, "", "z", f"s{number}", 1 << 40, 1)
            )

    async def pool(self, name: str, copysets: int = 1) -> Any:
        rows = ((0, 1, 2),) * copysets
        return await self.replicator.submit(
            CreatePool(self.request(), 1, name, 3, FailureDomain.CHUNKSERVER, STORES, rows)
        )

    async def volume(self, name: str, pool: str) -> int:
        volume = await self.replicator.submit(
            CreateVolume(self.request(), 1, name, pool, 1 << 30, 1 << 24, 1)
        )
        assert isinstance(volume, Volume)
        return volume.volume_id

    async def attach(self, volume: int, mode: AttachMode = AttachMode.EXCLUSIVE) -> Attachment:
        result = await self.replicator.submit(
            AttachVolume(self.request(), 1, "", volume, mode, "x", False)
        )
        assert isinstance(result, Attached)
        return result.attachment

    def hear(self, *stores: bytes) -> None:
        for store in stores:
            self.health.record(store, 1, 0, pb.StoreReport(), 1, "host")

    def is_fenced(self, volume: int) -> bool:
        return volume not in self.replicator.state.unfenced_volumes()

    async def close(self) -> None:
        self._stop.set()
        if self._running is not None:
            async with asyncio.timeout(10):
                await self._running
        await self.replicator.close()
