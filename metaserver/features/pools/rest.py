"""The routes for pools. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from curve_py.client.core.calls import Operation
from curve_py.client.pools import operations as pool_operations
from curve_py.proto import meta_pb2 as pb
from curve_py.records.pools import PoolInfo
from curve_py.rules.pool_settings import pool_settings
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import only_same
from metaserver.api.rest.limits import TenantSettings
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Limit, PathName

router = api_router(tag="cluster")


def _find(name: str) -> Operation[PoolInfo | None]:
    return next((each for each in (yield from pool_operations.pools()) if each.name == name), None)


_SAME = only_same("pool", "pool_id", _find)


@dataclass(frozen=True)
class PoolPage(shapes.Page):
    pools: Sequence[PoolInfo]


class _CommonSettings(TenantSettings):
    disk_class: shapes.Text | None = None
    overcommit: float | shapes.Text | None = None
    trash_time: shapes.Duration | None = None
    min_replicas: shapes.Count | None = None

    def message(self) -> pb.PoolSettings:
        settings = pool_settings(
            disk_class=self.disk_class,
            overcommit=self.overcommit,
            trash_time=self.trash_time,
            min_replicas=self.min_replicas,
        )
        settings.MergeFrom(pb.PoolSettings(**self.message_fields()))
        return settings


class PoolSettings(_CommonSettings):
    """A setting that is left out stays, and "none" removes it. `overcommit` is a factor. Fewer
    than three replicas, a narrower failure domain, or a `min_replicas` of 1 with two replicas need
    `accept_risk`.
    """

    replica_count: shapes.Count | None = None
    failure_domain: Literal["", "zone", "server", "chunkserver"] = ""
    accept_risk: bool = False
    locality: Literal["off", "zone", "host", "none"] | None = None


class NewPool(_CommonSettings):
    """Fewer than three replicas need `accept_risk`."""

    name: shapes.Name
    replica_count: shapes.Count = 3
    copyset_count: shapes.Count | None = None
    failure_domain: Literal["", "zone", "server", "chunkserver"] = ""
    auto_grow: bool | None = None
    accept_risk: bool = False
    locality: Literal["off", "zone", "host", "none"] | None = None


@router.get("/pools")
@needs("ListPools")
async def list_pools(cluster: Cluster, after: After = 0, limit: Limit = PAGE_DEFAULT) -> PoolPage:
    pools, following = shapes.page_of(await cluster.run(pool_operations.pools()), after, limit)
    return PoolPage(pools, next=following)


@router.post("/pools", status_code=201)
@needs("CreatePool")
async def create_pool(cluster: Cluster, body: NewPool) -> PoolInfo:
    layout = body.model_dump(exclude=set(_CommonSettings.model_fields))
    return await cluster.run(pool_operations.create_pool(**layout, settings=body.message()))


@router.get("/pools/{name}")
@needs("ListPools")
async def get_pool(cluster: Cluster, name: PathName) -> PoolInfo:
    return await cluster.run(pool_operations.get_pool(name))


@router.patch("/pools/{name}", dependencies=_SAME)
@needs("UpdatePool")
async def update_pool(cluster: Cluster, name: PathName, body: PoolSettings) -> PoolInfo:
    change = body.model_dump(exclude=set(_CommonSettings.model_fields))
    return await cluster.run(pool_operations.update_pool(name, body.message(), **change))


@router.delete("/pools/{name}", status_code=204, dependencies=_SAME)
@needs("DeletePool")
async def delete_pool(cluster: Cluster, name: PathName) -> None:
    """The pool must have no volumes, snapshots or trash."""
    await cluster.run(pool_operations.delete_pool(name))
