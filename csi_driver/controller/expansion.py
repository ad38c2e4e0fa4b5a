"""The controller's half of an expansion, of a volume or a share. Thread: the asyncio loop."""

from __future__ import annotations

from csi_driver.failures import out_of_range
from csi_driver.pools import Pools
from csi_driver.proto import csi_pb2 as csi
from csi_driver.request.capacity import grown_size, with_header
from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError, NoSpaceError
from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.share_pb2 import Share
from curve_py.service.meta_client import AsyncMetaClient

SLIP_FACTOR = 64  # times the capacity of the pool


async def refuse_slip(client: AsyncMetaClient, volume: pb.Volume | Share, size_bytes: int) -> None:
    """Raises CsiError for a size that is plainly a typing error, because no volume can shrink.

    On OUT_OF_RANGE, the external-resizer marks the expansion as infeasible, and Kubernetes lets the
    user lower the request. A pool with limits of its own is judged by those alone.
    """
    if size_bytes <= 2 * volume.size_bytes:
        return
    pool = await Pools(client).record(volume.pool_name)
    limit_bytes = SLIP_FACTOR * pool.capacity_bytes
    if pool.HasField("provisionable_bytes") or not 0 < limit_bytes < size_bytes:
        return
    noun = "share" if isinstance(volume, Share) else "volume"
    raise out_of_range(
        f"{format_size(size_bytes)} looks like a typing error: a claim in pool '{pool.name}' "
        f"grows to at most {format_size(limit_bytes)}, which is {SLIP_FACTOR} times the "
        "pool's capacity. "
        + command_text(
            "Nothing was changed; lower the claim's request. If you do want this size, which "
            "cannot be undone, run `curve {} resize {} {}MiB`.",
            noun,
            volume.name,
            size_bytes >> 20,
        )
    )


async def expand_volume(
    client: AsyncMetaClient,
    volume: pb.Volume | Share,
    wanted: csi.CapacityRange,
    header_bytes: int = 0,
) -> int:
    """Resizes a volume if it is too small, and returns its new capacity.

    Raises CsiError, CurveError.
    """
    volume_id = volume.volume_id if isinstance(volume, Share) else volume.id
    size_bytes = volume.size_bytes
    grown_bytes = with_header(grown_size(wanted, size_bytes - header_bytes), header_bytes)
    if grown_bytes == size_bytes:
        return size_bytes - header_bytes
    await refuse_slip(client, volume, grown_bytes)
    request = pb.ResizeVolumeRequest(volume_id=volume_id, size_bytes=grown_bytes)
    try:
        volume = await client.call("ResizeVolume", request)
    except NoSpaceError as error:  # a limit of the pool; CSI lists only this status for a size
        raise out_of_range(str(error)) from None
    except ConflictError:  # it never shrinks, and may have grown by itself meanwhile
        volume = await client.call("GetVolume", pb.GetVolumeRequest(volume_id=volume_id))
        capacity_bytes = volume.size_bytes - header_bytes
        if grown_size(wanted, capacity_bytes) > capacity_bytes:
            raise
    return volume.size_bytes - header_bytes
