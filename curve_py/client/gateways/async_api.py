"""The calls of api.py for asyncio."""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.client.core.calls import run_async
from curve_py.client.gateways import operations
from curve_py.client.gateways.operations import Hosts
from curve_py.records.gateways import ExportInfo, GatewayList
from curve_py.service.meta_client import AsyncMetaClient


class AsyncGateways:
    """`Gateways` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def export(
        self,
        name: str,
        *,
        hosts: Hosts = (),
        any_host: bool = False,
        read_only: bool = False,
        gateways: Sequence[str] = (),
    ) -> ExportInfo:
        """Exports the volume over NVMe/TCP. See `Gateways.export`."""
        operation = operations.export(name, hosts, any_host, read_only, gateways)
        return await run_async(self._client, operation)

    async def get(self, name: str) -> ExportInfo:
        """Returns the volume's export with its hosts and paths."""
        return await run_async(self._client, operations.get(name))

    async def list(self) -> GatewayList:
        """Returns all gateways and all their exports."""
        return await run_async(self._client, operations.list_all())

    async def wait(self, name: str, seconds: float = operations.WAIT_SECONDS) -> ExportInfo:
        """Returns the export once its hosts can connect and do I/O. See `Gateways.wait`."""
        return await run_async(self._client, operations.wait(name, seconds))

    async def update(
        self,
        name: str,
        *,
        allow: Hosts = (),
        disallow: Sequence[str] = (),
        any_host: bool | None = None,
        gateways: Sequence[str] = (),
    ) -> ExportInfo:
        """Changes the export's hosts or gateways. See `Gateways.update`."""
        operation = operations.update(name, allow, disallow, any_host, gateways)
        return await run_async(self._client, operation)

    async def unexport(self, name: str, *, force: bool = False) -> bool:
        """Ends the export, and returns whether there was one. See `Gateways.unexport`."""
        return await run_async(self._client, operations.unexport(name, force))

    async def remove(self, gateway: str) -> None:
        """Forgets a gateway that is down, and takes it out of its exports."""
        await run_async(self._client, operations.remove(gateway))
