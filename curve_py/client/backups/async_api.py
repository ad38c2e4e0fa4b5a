"""The calls of api.py for asyncio."""

from __future__ import annotations

from pathlib import Path

from curve_py.client.backups import operations as backup_operations
from curve_py.client.core.calls import run_async
from curve_py.client.transfers import operations as transfer_operations
from curve_py.records.transfers import BackupOrders, BackupPlan, TransferInfo
from curve_py.records.volumes import VolumeInfo
from curve_py.service.meta_client import AsyncMetaClient


class AsyncBackups:
    """`Backups` for asyncio. Every method raises CurveError."""

    def __init__(self, client: AsyncMetaClient) -> None:
        self._client = client

    async def create(
        self,
        snapshot: str,
        url: str,
        *,
        key_file: Path | str | None = None,
        rate: int | str = 0,
        full: bool = False,
    ) -> TransferInfo:
        """Starts or resumes the backup of a snapshot. See `Backups.create`."""
        return await run_async(
            self._client, backup_operations.create_backup(snapshot, url, key_file, rate, full)
        )

    async def restore(
        self,
        backup: str,
        name: str,
        url: str,
        *,
        key_file: Path | str | None = None,
        size: int | str | None = None,
        pool: str = "",
        rate: int | str = 0,
    ) -> VolumeInfo:
        """Creates the volume `name` from a backup. See `Backups.restore`."""
        options = transfer_operations.load_options(name, size, pool, rate)
        return await run_async(
            self._client, backup_operations.restore(backup, url, key_file, options)
        )

    async def adopt(
        self, volume: str = "", *, key: str = "", metadata: bool = False, unowned: bool = False
    ) -> BackupOrders:
        """Takes over paused or unowned backups. See `Backups.adopt`."""
        return await run_async(
            self._client, backup_operations.adopt(volume, key, metadata, unowned)
        )

    async def schedule_metadata(
        self,
        url: str,
        every: int | str,
        keep: int,
        *,
        key_file: Path | str | None = None,
        no_encryption: bool = False,
    ) -> None:
        """Has the cluster back up its metadata at an interval. See `Backups.schedule_metadata`."""
        await run_async(
            self._client,
            backup_operations.schedule_metadata(url, every, keep, key_file, no_encryption),
        )

    async def metadata_schedule(self) -> BackupPlan | None:
        """Returns the schedule of metadata backups, if there is one."""
        return await run_async(self._client, backup_operations.metadata_schedule())

    async def unschedule_metadata(self) -> None:
        """Removes the schedule of metadata backups. The backups stay."""
        await run_async(self._client, backup_operations.unschedule_metadata())
