"""The controller's own calls to repositories and image servers.

They block, so they run in threads of their own, where a silent server delays no other kind of call.
The coroutines belong to the asyncio loop, and raise CsiError and CurveError.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import TypeVar

from csi_driver.failures import failed_precondition
from csi_driver.request.backup_parameters import BackupClass
from csi_driver.request.handle import BackupHandle
from curve_py.backup.documents import Description
from curve_py.backup.keys import Key
from curve_py.backup.notes import ClusterNotes
from curve_py.backup.repository import Repository
from curve_py.backup.requests import backup_target
from curve_py.client.core.calls import blocking_call, run_async
from curve_py.client.repositories.operations import locate
from curve_py.errors import NotFoundError, UnavailableError
from curve_py.proto.transfer_pb2 import TransferSecrets
from curve_py.service.meta_client import AsyncMetaClient

_Result = TypeVar("_Result")
_Place = TypeVar("_Place", BackupClass, BackupHandle)
_THREADS = ThreadPoolExecutor(8, "remote")


async def run(work: Callable[[], _Result]) -> _Result:
    """After UNAVAILABLE the snapshotter assumes that a snapshot is being taken, and blocks the
    deletion of its VolumeSnapshot. A mistyped endpoint must not do that. It retries either status.
    """
    try:
        return await asyncio.get_running_loop().run_in_executor(_THREADS, work)
    except UnavailableError as error:
        raise failed_precondition(str(error)) from None


async def located(client: AsyncMetaClient, url: str) -> str:
    """An unknown name must not pass for a missing backup, whose deletion would count as done."""
    try:
        return await run_async(client, locate(url))
    except NotFoundError as error:
        raise failed_precondition(str(error)) from None


async def bound(client: AsyncMetaClient, place: _Place) -> _Place:
    """The functions below need this for a class or a handle that may name its repository."""
    return replace(place, url=await located(client, place.url))


async def prepare(
    client: AsyncMetaClient, backup: BackupClass, *, for_schedule: bool = False
) -> None:
    """Checks the URL, the credentials and the key, and creates the repository if it is missing."""
    keep = int(for_schedule and bool(backup.credentials.access_key_id))
    key, call = Key(backup.public_key) if backup.public_key else None, blocking_call(client)
    await run(lambda: backup_target(backup.url, backup.credentials, key, keep=keep, call=call))


async def find_complete(handle: BackupHandle, credentials: TransferSecrets) -> Description | None:
    def find() -> Description | None:
        repository = Repository(handle.url, credentials)
        try:
            backup = repository.find(handle.name)
            return repository.manifest(backup).snapshot if backup.is_complete else None
        except NotFoundError:
            return None

    return await run(find)


async def delete(
    handle: BackupHandle,
    credentials: TransferSecrets,
    identity: str,
    client: AsyncMetaClient | None = None,
) -> None:
    """Also deletes incomplete attempts. With `identity`, it spares backups of other snapshots."""
    call = blocking_call(client) if client else None

    def delete_attempts() -> None:
        repository = Repository(handle.url, credentials)
        attempts = repository.backups(handle.name)
        if identity:
            manifests = ((each, repository.readable_manifest(each)) for each in attempts)
            attempts = [each for each, m in manifests if not m or m.snapshot.identity == identity]
        elif attempts:
            attempts = repository.attempts(repository.find(handle.name))  # refused if ambiguous
        ClusterNotes(repository, call).delete(attempts)

    await run(delete_attempts)
