"""Brings a claim's volume into the pool that its VolumeAttributesClass names.

The external-resizer repeats ControllerModifyVolume until it succeeds, and the status decides what
it repeats. After ABORTED, UNAVAILABLE or RESOURCE_EXHAUSTED it insists on the same class, even if
the claim names another one by then. After INVALID_ARGUMENT it calls the class infeasible. So a move
that runs, waits or is refused for now answers FAILED_PRECONDITION, which is repeated with the
claim's present class. Invariant: a class with an unknown pool cancels no move. Thread: the asyncio
loop.
"""

from __future__ import annotations

import contextlib

from csi_driver.controller.projects import need_project, pool_for
from csi_driver.failures import CsiError, failed_precondition
from csi_driver.pools import Pools
from csi_driver.request.volume_request import class_project_of, pool_of_zones
from curve_py.client.core.calls import run_async
from curve_py.client.transfers import operations as transfers
from curve_py.errors import ConflictError, NoSpaceError, NotFoundError
from curve_py.parsing.sizes import format_size
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.transfer_pb2 import MoveVolumeRequest
from curve_py.records.transfers import TransferInfo
from curve_py.rules.pool_settings import ACCEPT_RISK
from curve_py.service.meta_client import AsyncMetaClient

_ACCEPT_RISK = 'To accept that, use a VolumeAttributesClass that also has acceptRisk: "true".'


async def ensure_in_pool(
    client: AsyncMetaClient, volume: pb.Volume, pool: str, *, accept_risk: bool
) -> None:
    """Returns only if the volume is in the pool and stays there. Raises CsiError and CurveError."""
    if pool not in (volume.pool_name, volume.moving_to):
        await _check_destination(client, volume, pool)
    elif not volume.move_id:
        return
    task = None
    if volume.moving_to == pool:  # read first, because MoveVolume clears the error of a failed one
        task = await run_async(client, transfers.get(volume.move_id))
    elif volume.move_id:
        with contextlib.suppress(NotFoundError):  # it has just ended
            await run_async(client, transfers.cancel(volume.move_id))
    try:
        request = MoveVolumeRequest(volume_id=volume.id, pool_name=pool, accept_risk=accept_risk)
        volume = await client.call("MoveVolume", request)
    except (ConflictError, NoSpaceError) as error:
        raise failed_precondition(str(error).replace(ACCEPT_RISK, _ACCEPT_RISK)) from None
    if volume.move_id:
        raise failed_precondition(
            f"Volume '{volume.name}' is moving to pool '{pool}', as task {volume.move_id}. "
            + _progress(task if task and task.task_id == volume.move_id else None)
        )


async def _check_destination(client: AsyncMetaClient, volume: pb.Volume, name: str) -> None:
    """The node affinity of a PersistentVolume keeps the zones that it got at its creation."""
    pools = Pools(client)
    pool, first = await pools.find(name), pool_of_zones(volume)
    if first is None:
        return
    try:
        first = first or pool_for(await need_project(client, class_project_of(volume)), "")
        zones = (await pools.find(first)).zones
    except CsiError:  # that pool is deleted
        zones = (await pools.find(volume.pool_name)).zones
    if lacking := sorted(zones - pool.zones):
        raise failed_precondition(
            f"Volume '{volume.name}' has accessibleFrom: pool-zones, and its Pods may run in "
            f"{', '.join(lacking)}, where pool '{name}' has no chunkservers. Add some there, or "
            "clone the claim into a StorageClass of that pool."
        )


def _progress(task: TransferInfo | None) -> str:
    if task is None:
        return "It has just begun."
    if task.error:
        how = "It had failed, and goes on now" if task.state == "failed" else "It waits"
        return f"{how}: {task.error} {task.remedy}".strip()
    if task.state == "queued":
        return "It waits for a free worker."
    copied = f"It has copied {format_size(task.done_bytes)} of {format_size(task.size_bytes)}."
    return f"{copied} {task.throttling}".rstrip()
