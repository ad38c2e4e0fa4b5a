"""CreateVolume with a content source: finds the source, checks that it suits, and clones it.

A clone has its source's stripes and content; in another pool it is a copy that loads in the
background. A request that contradicts the source is refused here, where the claim's events show
why, and not when a Pod starts. Every coroutine raises CsiError and CurveError. Thread: the asyncio
loop.
"""

from __future__ import annotations

import contextlib

from csi_driver.controller import projects
from csi_driver.controller.snapshots import sources
from csi_driver.controller.snapshots.records import need_snapshot, need_source_volume
from csi_driver.failures import aborted, invalid
from csi_driver.pools import Pools
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capacity import clone_size, with_header
from csi_driver.request.handle import parse_handle
from csi_driver.request.volume_request import VolumeRequest
from curve_py.base.types import SECTOR_BYTES
from curve_py.errors import ExistsError
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import snapshot_pb2
from curve_py.service.meta_client import AsyncMetaClient

_FILE_SYSTEMS = {pb.VOLUME_CONTENT_EXT4: "ext4", pb.VOLUME_CONTENT_XFS: "xfs"}


async def need_source(
    client: AsyncMetaClient, source: csi.VolumeContentSource
) -> tuple[pb.Volume, bool | None]:
    """Returns a snapshot in the form of a volume, which has its layout and content, and whether
    the source is encrypted.
    """
    if source.HasField("volume"):
        volume = await need_source_volume(client, source.volume.volume_id)
        handle = parse_handle(source.volume.volume_id)
        return volume, handle is not None and handle.encrypted
    snapshot = await need_snapshot(client, source.snapshot.snapshot_id)
    return await view_of(client, snapshot), await sources.of_snapshot(client, snapshot)


async def view_of(client: AsyncMetaClient, snapshot: snapshot_pb2.Snapshot) -> pb.Volume:
    view: pb.Volume = await client.call("GetVolume", pb.GetVolumeRequest(volume_id=snapshot.id))
    view.is_share = snapshot.of_share
    return view


async def create_clone(
    client: AsyncMetaClient, name: str, wanted: VolumeRequest, source: pb.Volume
) -> None:
    """Does nothing if the name is in use. The caller then compares that volume with its request."""
    size_bytes = size_of_copy(wanted, source)
    _check_layout(wanted, source)
    project = await projects.need_project(client, wanted.parameters.project)
    pool = projects.pool_for(project, wanted.parameters.pool)
    if pool != source.pool_name:
        await Pools(client).find(pool)
    request = snapshot_pb2.CloneVolumeRequest(
        source_id=source.id,
        name=name,
        size_bytes=size_bytes,
        pool_name=pool,  # also that of the source, which may be about to leave it
        labels=wanted.labels(),
        schedules=wanted.parameters.schedules.messages(),
    )
    with contextlib.suppress(ExistsError):
        await client.call("CloneVolume", request)


def size_of_copy(wanted: VolumeRequest, source: pb.Volume) -> int:
    """Raises CsiError if the request cannot be served with the source's content."""
    _check_kind(wanted, source)
    # The least size of a file system matters only if the source has none yet.
    to_format = wanted.file_system if source.content == pb.VOLUME_CONTENT_NEW else ""
    header_bytes = wanted.parameters.header_bytes
    capacity_bytes = clone_size(wanted.capacity, to_format, source.size_bytes - header_bytes)
    return with_header(capacity_bytes, header_bytes)


def check_is_to_be_empty(wanted: VolumeRequest) -> None:
    """Called before an empty volume is created, which must never stand in for a missing clone."""
    if wanted.source or wanted.parameters.image:
        raise aborted(f"Volume {wanted.name} is just being cloned or deleted; try again.")


def _check_kind(wanted: VolumeRequest, source: pb.Volume) -> None:
    if wanted.parameters.directory is not None:
        raise invalid(
            "A directory of a share cannot be created from a snapshot or a volume. Use a "
            "StorageClass without the parameter 'share'."
        )
    if source.is_share and not wanted.is_share:
        raise invalid(
            f"The source '{source.name}' is a share, so its copy cannot be a raw block device. Use "
            "volumeMode Filesystem."
        )
    if wanted.is_share and not source.is_share:
        raise invalid(
            f"The source '{source.name}' is not a share, so its copy cannot be a file system with "
            "ReadWriteMany. Use ReadWriteOnce or ReadOnlyMany."
        )
    if wanted.file_system and source.content == pb.VOLUME_CONTENT_RAW:
        raise invalid(
            f"The source '{source.name}' was used as a raw block device. Use volumeMode Block."
        )
    held = _FILE_SYSTEMS.get(source.content)
    if wanted.file_system and held not in (None, wanted.file_system):
        raise invalid(
            f"The source '{source.name}' holds {held}, not {wanted.file_system}. Use a "
            f"StorageClass with the file system {held}."
        )


def _check_layout(wanted: VolumeRequest, source: pb.Volume) -> None:
    parameters = wanted.parameters
    for key, asked, actual in (
        ("stripeUnit", parameters.stripe_unit_bytes, source.stripe_unit_bytes),
        ("stripeCount", parameters.stripe_count, source.stripe_count),
        ("sectorSize", parameters.sector_bytes, source.sector_bytes or SECTOR_BYTES),
    ):
        if asked not in (0, actual):
            raise invalid(
                f"The source '{source.name}' has the {key} {actual}, so its copy cannot have "
                f"{asked}. Use a StorageClass with the source's {key}, or with none."
            )
