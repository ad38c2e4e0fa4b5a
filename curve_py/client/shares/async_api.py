"""The calls of api.py for asyncio."""

from __future__ import annotations

import builtins
from collections.abc import Sequence

from curve_py.client.core.calls import run_async
from curve_py.client.shares import operations
from curve_py.records.shares import ShareInfo, ShareList
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.types import CHUNK_BYTES


class AsyncShares:
    """`Shares` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def create(
        self,
        name: str,
        size: int | str,
        *,
        stripe_unit_bytes: int = CHUNK_BYTES,
        stripe_count: int = 1,
        pool: str = "",
        floating_address: str = "",
        allow: Sequence[str] = (),
    ) -> ShareInfo:
        """Creates a share on a new thin volume. See `Shares.create`."""
        operation = operations.create(
            name, size, stripe_unit_bytes, stripe_count, pool, floating_address, allow
        )
        return await run_async(self._client, operation)

    async def get(self, name: str) -> ShareInfo:
        """Returns the share with its state, usage, clients and directories."""
        return await run_async(self._client, operations.get(name))

    async def list(self) -> ShareList:
        """Returns all shares, without their clients and directories, and the share servers."""
        return await run_async(self._client, operations.list_shares())

    async def wait(self, name: str, seconds: float = operations.WAIT_SECONDS) -> ShareInfo:
        """Returns the share once it is being served as it is configured. See `Shares.wait`."""
        return await run_async(self._client, operations.wait(name, seconds))

    async def resize(self, name: str, size: int | str) -> ShareInfo:
        """Grows the share. See `Shares.resize`."""
        return await run_async(self._client, operations.resize(name, size))

    async def update(
        self,
        name: str,
        *,
        allow: Sequence[str] = (),
        disallow: Sequence[str] = (),
        floating_address: str | None = None,
    ) -> ShareInfo:
        """Changes the allowed networks and the floating address. See `Shares.update`."""
        operation = operations.update(name, allow, disallow, floating_address)
        return await run_async(self._client, operation)

    async def unpublish(self, name: str, node_id: str = "") -> builtins.list[str]:
        """Takes the share away from one Kubernetes node, or from all. See `Shares.unpublish`."""
        return await run_async(self._client, operations.unpublish(name, node_id))

    async def delete(
        self, name: str, *, force: bool = False, skip_trash: bool = False
    ) -> int | None:
        """Deletes the share and its files. See `Shares.delete`."""
        return await run_async(self._client, operations.delete(name, force, skip_trash))
