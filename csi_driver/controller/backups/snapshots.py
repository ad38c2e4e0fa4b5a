"""CSI snapshots that consist of a backup and, in the cluster that took them, a local snapshot.

Invariant: CreateSnapshot reports one as ready only if the repository has its complete backup,
because the metaservers forget finished transfers. The snapshotter repeats that call until then.
Every coroutine raises CsiError and CurveError. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence

from csi_driver.controller.backups import remote, transfers
from csi_driver.controller.snapshots import sources
from csi_driver.controller.snapshots.listing import describe_snapshots
from csi_driver.controller.snapshots.records import (
    delete_snapshot,
    find_snapshot,
    need_snapshot,
    need_source_volume,
)
from csi_driver.controller.snapshots.taking import check_request, take_snapshots, taken_before
from csi_driver.failures import CsiError, already_exists, failed_precondition
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.backup_parameters import BackupClass, credentials_of
from csi_driver.request.handle import BackupHandle, Handle, ShareHandle, parse_backup_handle
from csi_driver.request.volume_request import volume_name
from curve_py.backup.documents import Description, identity_of
from curve_py.errors import CurveError
from curve_py.proto import snapshot_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_STOP_SECONDS = 2.0  # for a worker's last uploads, which would otherwise stay in the repository


async def create(
    client: AsyncMetaClient, request: csi.CreateSnapshotRequest, backup: BackupClass
) -> csi.Snapshot:
    name, sources = request.name, [request.source_volume_id]
    check_request(name, sources, request.parameters, as_group=False)
    backup = await remote.bound(client, backup)
    is_first = not await taken_before(client, name, volume_name(name), "")
    if is_first:
        volume = await need_source_volume(client, request.source_volume_id)
        handle = BackupHandle(backup.url, f"{volume.name}@{volume_name(name)}")
        await remote.prepare(client, backup)
        if await remote.find_complete(handle, backup.credentials):
            raise already_exists(f"{handle} is a backup of another snapshot. Use another name.")
    (described,) = await take_snapshots(
        client, name, sources, request.parameters, as_group=False, backup_url=backup.url
    )
    described.ready_to_use = False
    try:
        snapshot = await need_snapshot(client, described.snapshot_id)
        described.ready_to_use = await _back_up(client, snapshot, backup)
    except (CsiError, CurveError):
        # Kubernetes can delete the snapshot only once it has the id. Its next call gets the error.
        if not is_first:
            raise
    return described


async def _back_up(
    client: AsyncMetaClient, snapshot: snapshot_pb2.Snapshot, backup: BackupClass
) -> bool:
    """Returns whether the backup is complete. Otherwise starts it, with the present credentials."""
    transfer = await transfers.unfinished(client, snapshot, backup.url)
    if transfer is None:
        handle = BackupHandle(backup.url, snapshot.name)
        if is_backup_of(await remote.find_complete(handle, backup.credentials), snapshot):
            return True
    if transfer is None or transfer.error:
        request = pb.CreateBackupRequest(snapshot_id=snapshot.id, target=backup.target())
        await client.call("CreateBackup", request)
    if transfer is not None and transfer.error:
        raise failed_precondition(
            f"The backup of '{snapshot.name}' is not complete, and is tried again. "
            f"{transfer.error} {transfer.remedy}".rstrip()
        )
    return False


async def describe(
    client: AsyncMetaClient, handle: BackupHandle, secrets: Mapping[str, str]
) -> csi.Snapshot | None:
    """None if there is neither a complete backup nor a local snapshot."""
    stored = await remote.find_complete(await remote.bound(client, handle), credentials_of(secrets))
    if snapshot := await find_snapshot(client, str(handle)):
        (described,) = await describe_snapshots(client, [snapshot])
        described.ready_to_use = is_backup_of(stored, snapshot)
        return described
    if stored is None:
        return None
    is_encrypted = bool(sources.by_labels(stored.labels, stored.volume_id))
    volume = Handle(stored.volume_id, stored.volume_uuid, encrypted=is_encrypted)
    source = ShareHandle(stored.volume_id, stored.volume_uuid) if stored.share else volume
    described = csi.Snapshot(
        snapshot_id=str(handle),
        source_volume_id=str(source),
        size_bytes=stored.size_bytes - volume.header_bytes,
        ready_to_use=True,
    )
    described.creation_time.FromMilliseconds(stored.taken_at_ms)
    return described


async def mark_unfinished(client: AsyncMetaClient, listed: Sequence[csi.Snapshot]) -> None:
    """For a list of all snapshots, whose caller has no credentials for their repositories."""
    if any(parse_backup_handle(each.snapshot_id) for each in listed):
        states = {
            str(BackupHandle(t.url, t.name)): t.state for t in await transfers.list_backups(client)
        }
        for each in listed:
            each.ready_to_use &= states.get(each.snapshot_id, "done") == "done"


async def delete(client: AsyncMetaClient, handle: BackupHandle, secrets: Mapping[str, str]) -> None:
    """The local snapshot goes last, so that a repeated call still knows which backup is its own."""
    snapshot = await find_snapshot(client, str(handle))
    if snapshot and await transfers.cancel(client, snapshot):
        await asyncio.sleep(_STOP_SECONDS)
    identity = identity_of(snapshot.uuid, snapshot.created_at_ms) if snapshot else ""
    await remote.delete(
        await remote.bound(client, handle), credentials_of(secrets), identity, client
    )
    if snapshot:
        await delete_snapshot(client, snapshot)


def is_backup_of(stored: Description | None, snapshot: snapshot_pb2.Snapshot) -> bool:
    return bool(stored and stored.identity == identity_of(snapshot.uuid, snapshot.created_at_ms))
