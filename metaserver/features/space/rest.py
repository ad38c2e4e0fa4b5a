"""The route that lists the parts of a pool's used space. Thread: the asyncio loop."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.client.pools.space import pool_space
from curve_py.records.space import PoolSpace
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Limit, PathName

router = api_router(tag="cluster")


@dataclass(frozen=True)
class SpacePage(PoolSpace):
    next: int | None  # `after` of the next page; null on the last


@router.get("/pools/{name}/space")
@needs("GetPoolSpace")
async def get_pool_space(
    cluster: Cluster, name: PathName, after: After = 0, limit: Limit = PAGE_DEFAULT
) -> SpacePage:
    """The parts of the used space, the largest first, and what deleting each would free."""
    space = await cluster.run(pool_space(name, limit, after))
    end = after + limit
    return shapes.extended(SpacePage, space, next=end if end < space.part_count else None)
