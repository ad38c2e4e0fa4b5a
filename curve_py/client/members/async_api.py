"""The calls of api.py for asyncio."""

from __future__ import annotations

from collections.abc import Mapping

from curve_py.client.core.calls import run_async
from curve_py.client.members.histories import HistoryChoice, choose
from curve_py.client.members.operations import (
    WAIT_SECONDS,
    MetaserverList,
    add,
    list_metaservers,
    move,
    remove,
    wait,
)
from curve_py.service.meta_client import AsyncMetaClient


class AsyncMetaservers:
    """`Metaservers` for asyncio."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def list(self) -> MetaserverList:
        """See `Metaservers.list`."""
        return await run_async(self._client, list_metaservers())

    async def add(
        self,
        grpc_address: str,
        peer_address: str,
        *,
        node_id: str | None = None,
        replaces: str = "",
    ) -> MetaserverList:
        """See `Metaservers.add`."""
        return await run_async(self._client, add(grpc_address, peer_address, node_id, replaces))

    async def remove(self, metaserver: str) -> MetaserverList:
        """See `Metaservers.remove`."""
        return await run_async(self._client, remove(metaserver))

    async def move(self, hosts: Mapping[str, str]) -> MetaserverList:
        """See `Metaservers.move`."""
        return await run_async(self._client, move(hosts))

    async def recover(self, *, keep: str = "", accept_loss: bool = False) -> HistoryChoice:
        """See `Metaservers.recover`."""
        return await run_async(self._client, choose(self._client.metaservers, keep, accept_loss))

    async def wait(self, timeout_seconds: float = WAIT_SECONDS) -> MetaserverList:
        """See `Metaservers.wait`."""
        return await run_async(self._client, wait(timeout_seconds))
