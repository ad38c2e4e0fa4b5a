"""The calls that follow, cancel and retry tasks, such as backups and moves."""

from __future__ import annotations

from curve_py.client.core.calls import run
from curve_py.client.transfers import operations
from curve_py.records.transfers import OnProgress, TransferInfo
from curve_py.service.meta_client import MetaClient


class Transfers:
    """The transfers that `Cluster.tasks` lists. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def get(self, task_id: int) -> TransferInfo:
        """Returns the transfer with its progress."""
        return run(self._client, operations.get(task_id))

    def wait(
        self,
        task_id: int,
        *,
        progress: OnProgress | None = None,
        patience_seconds: float = operations.PATIENCE_SECONDS,
    ) -> TransferInfo:
        """Returns the transfer once it is done. It raises the transfer's error if that fails, or
        has waited for `patience_seconds`; the cluster keeps trying one that waits. `progress` gets
        each state on the way.
        """
        return run(self._client, operations.wait(task_id, progress, patience_seconds))

    def cancel(self, task_id: int) -> TransferInfo:
        """Ends an unfinished or failed backup. A load ends when its volume is deleted."""
        return run(self._client, operations.cancel(task_id))

    def retry(self, task_id: int, *, url: str = "") -> TransferInfo:
        """Resumes a transfer, with the caller's AWS credentials. `url` replaces the expired HTTP
        URL of an import, and must give the same file.
        """
        return run(self._client, operations.retry(task_id, url))
