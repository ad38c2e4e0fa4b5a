"""What the node plugin does about a pool that is full.

A file system must write before it can be mounted and emptied, so the plugin opens the pool's
headroom for it. The kernel's errors do not say that a pool is full, so the plugin adds that cause.
Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
import logging
from collections.abc import AsyncIterator

from csi_driver.failures import CsiError, exhausted
from csi_driver.mounter.client import MountError
from csi_driver.pools import Pools
from curve_py.errors import CurveError, pool_full_error
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)

HEADROOM_SECONDS = 3600


async def open_headroom(client: AsyncMetaClient, volume: pb.Volume) -> bool:
    """Opens the headroom if the pool is full, and returns whether it is. Never fails."""
    request = pb.OpenHeadroomRequest(volume_id=volume.id, seconds=HEADROOM_SECONDS, automatic=True)
    try:
        answer: pb.VolumeHeadroom = await client.call("OpenHeadroom", request)
    except CurveError as error:
        _log.info("the headroom was not opened", extra={"volume": volume.name, "error": str(error)})
        return False
    if answer.full:
        _log.warning(
            "the pool is full; the volume may use its headroom",
            extra={"volume": volume.name, "pool": answer.pool, "bytes": answer.usable_bytes},
        )
    return answer.full


@contextlib.asynccontextmanager
async def naming_a_full_pool(client: AsyncMetaClient, volume_id: int) -> AsyncIterator[None]:
    """Turns a failure of the mount helper into RESOURCE_EXHAUSTED if the volume's pool is full."""
    try:
        yield
    except MountError as error:
        if error.kind not in ("failed", "dead"):  # the others have a cause of their own
            raise
        try:
            volume = await client.call("GetVolume", pb.GetVolumeRequest(volume_id=volume_id))
            is_full = (await Pools(client).find(volume.pool_name)).is_full
        except (CurveError, CsiError):
            raise error from None
        if not is_full:
            raise
        cause = pool_full_error(volume.pool_name, volume.name)
        raise exhausted(f"{cause} The node reported: {error.message}") from None
