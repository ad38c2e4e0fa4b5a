"""CreateVolume from a backup or an image. The volume is usable while a worker loads it.

Invariants: a volume with an image is never marked as new, so no node formats it (staging.py). The
private key and the credentials of the driver's environment are not sent to the metaservers. Every
coroutine raises CsiError and CurveError. Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from pathlib import Path

from csi_driver.controller.backups import remote
from csi_driver.controller.backups.snapshots import is_backup_of
from csi_driver.controller.snapshots import sources
from csi_driver.controller.snapshots.clones import size_of_copy
from csi_driver.controller.snapshots.records import find_snapshot, snapshot_named
from csi_driver.failures import failed_precondition, invalid
from csi_driver.request.backup_parameters import SECRET_PRIVATE_KEY, SourceImage, credentials_of
from csi_driver.request.handle import BackupHandle
from csi_driver.request.volume_request import VolumeRequest
from curve_py.backup.keys import Key, parse_key, read_key
from curve_py.backup.named import BoundName
from curve_py.backup.requests import restore_request
from curve_py.base.types import SECTOR_BYTES
from curve_py.errors import ExistsError, NotFoundError, UnauthenticatedError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import snapshot_pb2, transfer_pb2
from curve_py.rules.labels import restored_labels
from curve_py.service.meta_client import AsyncMetaClient
from curve_py.transfers.sources.images import inspect_image


async def local_snapshot(
    client: AsyncMetaClient, handle: BackupHandle, secrets: Mapping[str, str]
) -> snapshot_pb2.Snapshot | None:
    """The intact snapshot of this cluster that has the backup's content, if there is one."""
    snapshot = await find_snapshot(client, str(handle))
    if snapshot is None and (namesake := await snapshot_named(client, handle.name)):
        stored = await remote.find_complete(handle, credentials_of(secrets))
        snapshot = namesake if is_backup_of(stored, namesake) else None
    return snapshot if snapshot and not snapshot.damaged else None


async def of_backup(
    handle: BackupHandle, secrets: Mapping[str, str], key_file: Path | None
) -> pb.LoadVolumeRequest:
    credentials = credentials_of(secrets)
    if isinstance(handle.url, BoundName):  # the driver's own key may be that of other backups
        credentials.Clear()
        with contextlib.suppress(UnauthenticatedError):
            return await remote.run(lambda: restore_request(handle.url, handle.name))
    try:
        load = await remote.run(
            lambda: restore_request(handle.url, handle.name, credentials, _key(secrets, key_file))
        )
    except UnauthenticatedError as error:
        if "--key-file" not in error.remedy:  # the server has refused the credentials
            raise
        raise failed_precondition(
            f"{error.message} Put its private key, as '{SECRET_PRIVATE_KEY}', into the Secret that "
            "the chart's backups.keySecret names, or into the StorageClass's provisioner Secret."
        ) from None
    return _with_credentials(load, credentials)


async def is_encrypted(handle: BackupHandle, secrets: Mapping[str, str]) -> bool | None:
    """Whether the backup is that of a volume with LUKS2; None if its labels do not tell."""
    stored = await remote.find_complete(handle, credentials_of(secrets))
    return sources.by_labels(stored.labels, stored.volume_id) if stored else None


async def of_image(image: SourceImage, secrets: Mapping[str, str]) -> pb.LoadVolumeRequest:
    credentials = credentials_of(secrets if image.url.lower().startswith("s3:") else {})
    source = await remote.run(lambda: inspect_image(image.url, image.image_format, credentials))
    load = pb.LoadVolumeRequest(source=source, content=pb.VOLUME_CONTENT_UNSPECIFIED)
    return _with_credentials(load, credentials)


async def create(
    client: AsyncMetaClient, name: str, wanted: VolumeRequest, load: pb.LoadVolumeRequest
) -> None:
    """Does nothing if the name is in use. The caller then compares that volume with its request."""
    volume, parameters = load.volume, wanted.parameters
    volume.name, volume.pool_name = name, parameters.pool
    volume.size_bytes = size_of_copy(wanted, view_of(load, wanted.source))
    if wanted.capacity.required_bytes + parameters.header_bytes <= load.source.size_bytes:
        volume.exact_size_bytes = load.source.size_bytes
    volume.stripe_unit_bytes = parameters.stripe_unit_bytes or volume.stripe_unit_bytes
    volume.stripe_count = parameters.stripe_count or volume.stripe_count
    # A backup has its own, and an image takes that of the class if there is one.
    volume.sector_bytes = volume.sector_bytes or parameters.sector_bytes
    labels = restored_labels(dict(volume.labels), wanted.labels())
    volume.labels.clear()
    volume.labels.update(labels)
    volume.schedules.extend(parameters.schedules.messages())
    try:
        with contextlib.suppress(ExistsError):
            await client.call("LoadVolume", load)
    except NotFoundError as error:  # no such pool
        raise invalid(error.message) from None


def view_of(load: pb.LoadVolumeRequest, name: str) -> pb.Volume:
    """The source in the form of a volume, so that the rules for clones can be applied to it."""
    size_bytes = load.source.size_bytes + -load.source.size_bytes % SECTOR_BYTES
    return pb.Volume(name=name, size_bytes=size_bytes, content=load.content, is_share=load.share)


def _key(secrets: Mapping[str, str], key_file: Path | None) -> Key | None:
    if SECRET_PRIVATE_KEY in secrets:
        return parse_key(secrets[SECRET_PRIVATE_KEY], f"The Secret's {SECRET_PRIVATE_KEY}")
    return read_key(key_file) if key_file and key_file.exists() else None


def _with_credentials(
    load: pb.LoadVolumeRequest, credentials: transfer_pb2.TransferSecrets
) -> pb.LoadVolumeRequest:
    """Without a Secret the worker uses its own environment, so a rotated key takes effect."""
    load.source.secrets.access_key_id = credentials.access_key_id
    load.source.secrets.secret_access_key = credentials.secret_access_key
    load.source.secrets.session_token = credentials.session_token
    return load
