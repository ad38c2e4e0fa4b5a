"""The route that lists the metaservers. Thread: the asyncio loop."""

from __future__ import annotations

from curve_py.client.members import operations as metaservers
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router

router = api_router(tag="cluster")


@router.get("/metaservers")
@needs("ListMetaservers")
async def list_metaservers(cluster: Cluster) -> metaservers.MetaserverList:
    """With those that are joining or leaving."""
    return await cluster.run(metaservers.list_metaservers())
