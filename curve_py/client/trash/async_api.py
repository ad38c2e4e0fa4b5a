"""The calls of api.py for asyncio."""

from __future__ import annotations

from collections.abc import AsyncIterator

from curve_py.client.core.calls import run_async
from curve_py.client.trash.operations import TrashedVolume, page, purge, restore
from curve_py.records.volumes import VolumeInfo
from curve_py.service.meta_client import AsyncMetaClient


class AsyncTrash:
    """`Trash` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def list(self, pool: str = "") -> AsyncIterator[TrashedVolume]:
        """Yields the volumes in the trash. See `Trash.list`."""
        after: int | None = 0
        while after is not None:
            volumes, after = await run_async(self._client, page(pool, after))
            for volume in volumes:
                yield volume

    async def restore(self, volume: str | int, *, new_name: str = "") -> VolumeInfo:
        """Brings a volume back. See `Trash.restore`."""
        return await run_async(self._client, restore(volume, new_name))

    async def purge(self, volume: str | int) -> None:
        """Deletes a volume in the trash for good. See `Trash.purge`."""
        await run_async(self._client, purge(volume))
