"""The calls that back up snapshots and restore them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from curve_py.client.backups import operations as backup_operations
from curve_py.client.core.calls import run
from curve_py.client.transfers import operations as transfer_operations
from curve_py.records.transfers import BackupOrders, BackupPlan, Deletions, TransferInfo
from curve_py.records.volumes import VolumeInfo
from curve_py.service.meta_client import MetaClient


class Backups:
    """Orders backups and restores. Every method blocks and raises CurveError."""

    def __init__(self, client: MetaClient) -> None:
        self._client = client

    def create(
        self,
        snapshot: str,
        url: str,
        *,
        key_file: Path | str | None = None,
        rate: int | str = 0,
        full: bool = False,
    ) -> TransferInfo:
        """Starts or resumes the backup of a snapshot. `Transfers.wait` waits for its end.
        `key_file` has the age key to encrypt for, and `rate` is a limit such as "50MiB/s". With
        `full`, it shares nothing with earlier backups.
        """
        return run(
            self._client, backup_operations.create_backup(snapshot, url, key_file, rate, full)
        )

    def restore(
        self,
        backup: str,
        name: str,
        url: str,
        *,
        key_file: Path | str | None = None,
        size: int | str | None = None,
        pool: str = "",
        rate: int | str = 0,
        tell: Callable[[str], None] | None = None,
    ) -> VolumeInfo:
        """Creates the volume `name` from a backup, or from the newest one of a volume. It can be
        used at once, while the task `load_id` loads it. `rate` limits only the background load.
        `tell`, or else the log, learns if the backup is of another cluster or an earlier volume.
        """
        options = transfer_operations.load_options(name, size, pool, rate)
        return run(self._client, backup_operations.restore(backup, url, key_file, options, tell))

    def adopt(
        self, volume: str = "", *, key: str = "", metadata: bool = False, unowned: bool = False
    ) -> BackupOrders:
        """Takes over and resumes backups that are paused or have no recorded owner. Exactly one
        argument selects them: a volume, a revoked key, the metadata, or all without an owner.
        """
        return run(self._client, backup_operations.adopt(volume, key, metadata, unowned))

    def schedule_metadata(
        self,
        url: str,
        every: int | str,
        keep: int,
        *,
        key_file: Path | str | None = None,
        no_encryption: bool = False,
    ) -> Deletions | None:
        """Has the cluster back up its metadata at an interval. The first backup starts at once, and
        the newest `keep` stay. It replaces an earlier schedule. If that one encrypts and the
        repository has no key, give `key_file` or `no_encryption`. Returns
        what a lower `keep` will delete.
        """
        return run(
            self._client,
            backup_operations.schedule_metadata(url, every, keep, key_file, no_encryption),
        )

    def metadata_schedule(self) -> BackupPlan | None:
        """Returns the schedule of metadata backups, if there is one."""
        return run(self._client, backup_operations.metadata_schedule())

    def unschedule_metadata(self) -> None:
        """Removes the schedule of metadata backups. The backups stay."""
        run(self._client, backup_operations.unschedule_metadata())
