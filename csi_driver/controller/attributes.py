"""What a VolumeAttributesClass can change: the I/O limits and the pool (docs/guides/volumes.md).

The volume's record holds both, so nodes learn them from the volume map and not from CSI. As the CSI
specification requires, a modification leaves what it does not name. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Mapping

from csi_driver.controller.pool_moves import ensure_in_pool
from csi_driver.controller.snapshots.records import find_volume
from csi_driver.failures import invalid, not_found
from csi_driver.pools import Pools
from csi_driver.request.handle import parse_handle, parse_share_handle
from csi_driver.request.parameters import Attributes, parse_mutable_parameters
from curve_py.client.core.calls import run_async
from curve_py.client.volumes.operations import set_volume_qos
from curve_py.proto import meta_pb2 as pb
from curve_py.records.projects import ProjectInfo
from curve_py.records.qos import EXCESS_REMEDY, complaint_about_excess
from curve_py.records.volumes import qos_limits
from curve_py.service.meta_client import AsyncMetaClient


async def check_new_limits(
    client: AsyncMetaClient, limits: Mapping[str, int], project: ProjectInfo | None, pool_name: str
) -> None:
    """Runs before the volume is created, because Kubernetes deletes none whose creation failed."""
    if any(limits.values()):
        pool = await Pools(client).record(pool_name)
        maximums = {f"pool '{pool.name}'": qos_limits(pool.settings.max_qos)}
        if project:
            maximums[f"project '{project.name}'"] = project.max_qos
        if complaint := complaint_about_excess(limits, maximums):
            raise invalid(f"{complaint} {EXCESS_REMEDY}")


async def limit_new_volume(client: AsyncMetaClient, csi_id: str, limits: Mapping[str, int]) -> None:
    """A repeated CreateVolume keeps limits that were changed meanwhile."""
    if any(limits.values()):
        volume = await _need_volume(client, csi_id)
        if not volume.HasField("qos"):
            await run_async(client, set_volume_qos("", volume.id, **limits))


async def modify(client: AsyncMetaClient, csi_id: str, parameters: Mapping[str, str]) -> None:
    """The limits come last, so a class that is given up during its move leaves nothing behind.
    Raises CsiError and CurveError.
    """
    volume, wanted = await _need_volume(client, csi_id), checked(csi_id, parameters)
    if wanted.pool:
        await ensure_in_pool(client, volume, wanted.pool, accept_risk=wanted.accept_risk)
    await run_async(client, set_volume_qos("", volume.id, **wanted.limits))


def checked(csi_id: str, parameters: Mapping[str, str]) -> Attributes:
    """Raises CsiError unless this volume can take these mutable parameters."""
    wanted, share = parse_mutable_parameters(parameters), parse_share_handle(csi_id)
    if share and share.directory_id:
        wanted.check_suits_directory()
    return wanted


async def _need_volume(client: AsyncMetaClient, csi_id: str) -> pb.Volume:
    handle = parse_share_handle(csi_id) or parse_handle(csi_id)
    volume = await find_volume(client, handle) if handle else None
    if volume is None:
        raise not_found(f"There is no volume {csi_id} in this cluster.")
    return volume
