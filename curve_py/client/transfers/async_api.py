"""The calls of api.py for asyncio."""

from __future__ import annotations

from curve_py.client.core.calls import run_async
from curve_py.client.transfers import operations
from curve_py.records.transfers import OnProgress, TransferInfo
from curve_py.service.meta_client import AsyncMetaClient


class AsyncTransfers:
    """`Transfers` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def get(self, task_id: int) -> TransferInfo:
        """Returns the transfer with its progress."""
        return await run_async(self._client, operations.get(task_id))

    async def wait(
        self,
        task_id: int,
        *,
        progress: OnProgress | None = None,
        patience_seconds: float = operations.PATIENCE_SECONDS,
    ) -> TransferInfo:
        """Returns the transfer once it is done. See `Transfers.wait`."""
        return await run_async(self._client, operations.wait(task_id, progress, patience_seconds))

    async def cancel(self, task_id: int) -> TransferInfo:
        """Ends an unfinished or failed backup. A load ends when its volume is deleted."""
        return await run_async(self._client, operations.cancel(task_id))

    async def retry(self, task_id: int, *, url: str = "") -> TransferInfo:
        """Resumes a transfer, with the caller's AWS credentials. See `Transfers.retry`."""
        return await run_async(self._client, operations.retry(task_id, url))
