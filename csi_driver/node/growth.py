"""Decides whether a pool can bear the structures of a growing or a large new file system.

Even an empty file system allocates up to a thousandth of its size, and an encrypted ext4 a
sixtieth. A thin volume can therefore fill its pool without holding a file. Invariants: every growth
on a node or a share server passes through here; a growth that the pool cannot bear does not begin,
and upkeep.py tries it again; space that this process has promised to one volume does not count as
free for another. Thread: the asyncio loop.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from csi_driver.failures import exhausted, failed_precondition
from csi_driver.mounter.client import Mounter
from csi_driver.pools import Pools
from curve_py.errors import CurveError
from curve_py.parsing.sizes import format_size
from curve_py.proto import agent_pb2
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

# Structures may take half of the free space. The rest is for other writers, and for a stale report.
_FREE_SPACE_FACTOR = 2
# A new file system that takes no more is like any other write: the journal is most of it.
_ORDINARY_FORMAT_BYTES = 160 << 20
_REPORT_SECONDS = 30.0  # until the stores' reports include what was written


@dataclass(slots=True)
class _Promise:
    pool: str
    size_bytes: int
    until: float = math.inf  # monotonic seconds


class Growth:
    def __init__(self, client: AsyncMetaClient, mounter: Mounter) -> None:
        self._client = client
        self._mounter = mounter
        self.postponed: dict[int, str] = {}  # by volume, why its file system has not grown
        self._promises: dict[int, _Promise] = {}  # by volume

    async def grow(self, device: agent_pb2.Device, kind: str, target: str) -> None:
        """Grows a mounted file system to the size of its device. Raises CsiError."""
        await self._check(device, kind, target)
        with self._allocating(device):
            await self._mounter.grow(device.device, kind, target)

    async def grow_unmounted(self, device: agent_pb2.Device) -> None:
        """Grows an ext4 on a node that cannot grow it mounted. Raises CsiError."""
        await self._check(device, "ext4", "")
        with self._allocating(device):
            await self._mounter.grow_unmounted(device.device)

    async def format(
        self, device: agent_pb2.Device, kind: str, uuid: str, options: Sequence[str]
    ) -> None:
        """Raises CsiError (RESOURCE_EXHAUSTED if the pool cannot bear it), CurveError."""
        needed_bytes = await self._mounter.format_bytes(device.device, kind, options)
        is_large = needed_bytes > _ORDINARY_FORMAT_BYTES
        if is_large and (cause := await self._reserve(device, kind, needed_bytes)):
            raise exhausted(
                f"The volume is not formatted yet. {cause} Add space to the pool, or delete the "
                "claim and create a smaller one."
            )
        with self._allocating(device):
            await self._mounter.make_file_system(device.device, kind, uuid, options)

    @contextmanager
    def _allocating(self, device: agent_pb2.Device) -> Iterator[None]:
        """Lets the volume's promise expire once the work has ended and the stores have reported."""
        try:
            yield
        finally:
            if promise := self._promises.get(device.volume_id):
                promise.until = min(promise.until, time.monotonic() + _REPORT_SECONDS)

    async def _check(self, device: agent_pb2.Device, kind: str, target: str) -> None:
        """The status is FAILED_PRECONDITION, because after any other failure of NodeExpandVolume
        the kubelet does not start the Pod.
        """
        needed_bytes = await self._mounter.growth_bytes(device.device, kind, target)
        try:
            cause = await self._reserve(device, kind, needed_bytes) if needed_bytes else ""
        except CurveError as error:
            cause = f"The free space of its pool is unknown: {error}"
        if not cause:
            self.postponed.pop(device.volume_id, None)
            return
        message = f"The file system keeps its size until the pool has space. {cause}"
        self.postponed[device.volume_id] = message
        raise failed_precondition(message)

    async def _reserve(self, device: agent_pb2.Device, kind: str, needed_bytes: int) -> str:
        """Promises so many bytes to the volume, or returns why the pool cannot bear them."""
        request = pb.GetVolumeRequest(volume_id=device.volume_id)
        volume: pb.Volume = await self._client.call("GetVolume", request)
        pool = await Pools(self._client).find(volume.pool_name)
        now = time.monotonic()
        self._promises = {n: each for n, each in self._promises.items() if each.until > now}
        others = [each for n, each in self._promises.items() if n != device.volume_id]
        promised_bytes = sum(each.size_bytes for each in others if each.pool == pool.name)
        free_bytes = max(0, pool.even_free_bytes - promised_bytes)
        if _FREE_SPACE_FACTOR * needed_bytes <= free_bytes:
            self._promises[device.volume_id] = _Promise(pool.name, needed_bytes)
            return ""
        return (
            f"An {kind} of {format_size(device.size_bytes)} on volume '{volume.name}' would "
            f"allocate up to {format_size(needed_bytes)} for its own structures. Pool "
            f"'{pool.name}' needs {format_size(_FREE_SPACE_FACTOR * needed_bytes)} free for that, "
            f"and can take {format_size(free_bytes)} before a store is full."
        )
