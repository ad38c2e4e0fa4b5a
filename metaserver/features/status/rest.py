"""The routes for status, health and activity. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from fastapi import Query
from pydantic import Field

from curve_py.base.types import ACTIVITY_VOLUMES_MAX
from curve_py.client.status import activity, health
from curve_py.client.volumes import conditions
from curve_py.proto.meta_pb2 import CHUNKSERVER_STATE_UP
from curve_py.records.by_name import record_from
from curve_py.records.status import ClusterStatus, cluster_status
from curve_py.rules.health.findings import HealthReport
from curve_py.rules.space import free_bytes
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, Limit, extended
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.rest import Chunkserver
from metaserver.service.acting_key import default_pool, own_project, visible_pools, visible_projects

router = api_router(tag="cluster")

VolumeIds = Annotated[
    tuple[Annotated[int, Field(ge=1, lt=shapes.ID_END)], ...],
    Query(max_length=ACTIVITY_VOLUMES_MAX, description="Report on these volumes only."),
]


@dataclass(frozen=True)
class PoolCondition:
    pool_id: int
    copysets_degraded: int
    copysets_at_risk: int
    copysets_without_leader: int
    copysets_cut_off: int  # they may serve I/O, but send no heartbeats


@dataclass(frozen=True, kw_only=True)
class Status(ClusterStatus):
    chunkservers: tuple[Chunkserver, ...]
    provisioned_bytes: int  # what all replicas would take if every volume were full
    free_bytes: int  # what the disks that are up still take, without their reserves
    pool_conditions: Sequence[PoolCondition]
    project_count: int  # that the key may see


@dataclass(frozen=True)
class Conditions:
    volumes: Sequence[conditions.VolumeCondition]


def _provisioned_bytes(state: MetaState) -> int:
    """Of all replicas of the volumes that the key may see."""
    pools = visible_pools(state)
    if project := own_project():
        return sum(state.prefix_bytes[project, p.pool_id] * p.replica_count for p in pools)
    return sum(state.provisioned_bytes[p.pool_id] * p.replica_count for p in pools)


def _pools_of_project(state: MetaState) -> tuple[str, ...]:
    """Those of the key's project. The first gets its new volumes."""
    first = default_pool(state, f"{own_project()}.")
    names = (each.name for each in visible_pools(state))
    return tuple(sorted(names, key=lambda name: name != first))


@router.get("/status")
@needs("GetClusterStatus")
async def get_status(cluster: Cluster) -> Status:
    """The servers, capacity, copysets and recovery."""
    message = await cluster.leader_status()
    status, state = cluster_status(message), await cluster.state_as_of(message)
    servers = tuple(extended(Chunkserver, each) for each in status.chunkservers)
    up = (each for each in message.chunkservers if each.state == CHUNKSERVER_STATE_UP)
    room_bytes = sum(free_bytes(each.usage) for each in up)
    return extended(
        Status,
        status,
        chunkservers=servers,
        pools=_pools_of_project(state) if own_project() else status.pools,
        provisioned_bytes=_provisioned_bytes(state),
        project_count=len(visible_projects(state)),
        free_bytes=min(room_bytes, status.capacity_bytes - status.used_bytes),
        pool_conditions=[record_from(PoolCondition, each) for each in message.pool_conditions],
    )


@router.get("/health")
@needs("GetClusterStatus")
async def get_health(cluster: Cluster) -> HealthReport:
    """The verdict and its findings. It answers 200 with any verdict, also without a leader."""
    return await cluster.run(health.check(cluster.metaservers))


@router.get("/activity")
@needs("GetActivity")
async def get_activity(
    cluster: Cluster, volume_id: VolumeIds = (), limit: Limit = PAGE_DEFAULT
) -> activity.Activity:
    """The present I/O rates of the cluster, its busiest volumes and its stores."""
    return await cluster.run(activity.get_activity(volume_id, limit))


@router.get("/conditions")
@needs("GetVolumeConditions")
async def get_conditions(cluster: Cluster, volume_id: VolumeIds = ()) -> Conditions:
    """The health and the used space of these volumes. It asks the chunkservers."""
    return Conditions(await cluster.run(conditions.get_conditions(volume_id)))
