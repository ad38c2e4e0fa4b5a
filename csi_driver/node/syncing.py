"""Writes out the file system of a mounted volume when a snapshot of it is about to be taken.

The snapshot does not depend on it, so every failure is only logged. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection

from csi_driver.failures import CsiError
from csi_driver.mounter.client import Mounter
from csi_driver.node.devices import Devices, number_of
from curve_py.base.backoff import jittered
from curve_py.errors import CurveError
from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

_SYNC_SECONDS = 5.0  # the metaservers have stopped waiting by then
_log = logging.getLogger(__name__)


async def follow_sync_orders(
    client: AsyncMetaClient, devices: Devices, mounter: Mounter, node_id: str
) -> None:
    """Runs until it is cancelled."""
    finished = 0
    while True:
        request = pb.TakeSyncOrdersRequest(node_id=node_id, finished_batch=finished)
        try:
            orders = await client.call("TakeSyncOrders", request)
        except CurveError:
            await asyncio.sleep(jittered(1))
            continue
        try:
            async with asyncio.timeout(_SYNC_SECONDS):
                await _sync(devices, mounter, set(orders.volume_ids))
        except (CurveError, CsiError, TimeoutError) as error:
            _log.warning("a file system is not synced", extra={"error": str(error) or "too slow"})
        finished = orders.batch


async def _sync(devices: Devices, mounter: Mounter, volume_ids: Collection[int]) -> None:
    if not volume_ids:
        return
    mounts, targets = await mounter.mounts(), []
    for device in await devices.all():
        if device.volume_id in volume_ids:
            ours = await devices.mounted(mounts, device)
            targets += [m.target for m in ours if m.device == number_of(device)][:1]
    await asyncio.gather(*(mounter.sync(target, _SYNC_SECONDS) for target in targets))
