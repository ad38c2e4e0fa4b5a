"""The routes for chunkservers and their hosts. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from pydantic import Field

from curve_py.client.chunkservers import maintenance
from curve_py.client.chunkservers import operations as chunkserver_operations
from curve_py.client.pools.operations import selection
from curve_py.records.chunkservers import ChunkserverInfo
from curve_py.records.hosts import HostInfo
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Limit, PathName, extended

router = api_router(tag="cluster")


@dataclass(frozen=True)
class Chunkserver(ChunkserverInfo):
    name: str = ""
    condition: str = ""


@dataclass(frozen=True)
class ChunkserverPage(shapes.Page):
    chunkservers: Sequence[Chunkserver]


@dataclass(frozen=True)
class ChangedChunkservers:
    chunkservers: Sequence[Chunkserver]


@dataclass(frozen=True)
class HostPage(shapes.Page):
    hosts: Sequence[HostInfo]


class Stores(shapes.Body):
    store_ids: Annotated[list[shapes.Name], Field(min_length=1, max_length=1024)]


class NewMaintenance(Stores):
    duration: shapes.Duration = "1h"
    wait: bool = True


@router.get("/chunkservers")
@needs("ListChunkservers")
async def list_chunkservers(
    cluster: Cluster, pool: shapes.OfPool = "", after: After = 0, limit: Limit = PAGE_DEFAULT
) -> ChunkserverPage:
    wanted = await cluster.run(selection(pool))
    found = wanted.of_chunkservers(await cluster.run(chunkserver_operations.chunkservers()))
    servers, following = shapes.page_of(found, after, limit)
    return ChunkserverPage([extended(Chunkserver, each) for each in servers], next=following)


@router.post("/chunkservers/{store_id}/drain")
@needs("DrainChunkserver")
async def drain_chunkserver(
    cluster: Cluster, store_id: PathName, accept_risk: bool = False
) -> Chunkserver:
    """Starts to move its replicas to other chunkservers. It needs `accept_risk` if two replicas of
    a copyset would then share a failure domain.
    """
    drain = chunkserver_operations.drain_chunkserver(
        store_id, undrain=False, accept_risk=accept_risk
    )
    return extended(Chunkserver, await cluster.run(drain))


@router.post("/chunkservers/{store_id}/undrain")
@needs("DrainChunkserver")
async def undrain_chunkserver(cluster: Cluster, store_id: PathName) -> Chunkserver:
    """Lets it hold replicas again."""
    undrain = chunkserver_operations.drain_chunkserver(store_id, undrain=True)
    return extended(Chunkserver, await cluster.run(undrain))


@router.post("/chunkservers/maintenance/on")
@needs("SetMaintenance")
async def begin_maintenance(cluster: Cluster, body: NewMaintenance) -> ChangedChunkservers:
    """With `wait`, it answers when the chunkservers lead no copyset and are safe to stop."""
    servers = await cluster.run(maintenance.begin(**body.model_dump()))
    return ChangedChunkservers([extended(Chunkserver, each) for each in servers])


@router.post("/chunkservers/maintenance/off")
@needs("SetMaintenance")
async def end_maintenance(cluster: Cluster, body: Stores) -> ChangedChunkservers:
    servers = await cluster.run(maintenance.end(body.store_ids))
    return ChangedChunkservers([extended(Chunkserver, each) for each in servers])


@router.get("/hosts")
@needs("ListChunkservers")
async def list_hosts(cluster: Cluster, after: After = 0, limit: Limit = PAGE_DEFAULT) -> HostPage:
    """Those that have chunkservers."""
    found = await cluster.run(chunkserver_operations.hosts())
    hosts, following = shapes.page_of(found, after, limit)
    return HostPage(hosts, next=following)


@router.get("/hosts/{name}")
@needs("ListChunkservers")
async def get_host(cluster: Cluster, name: PathName) -> HostInfo:
    return await cluster.run(chunkserver_operations.get_host(name))
