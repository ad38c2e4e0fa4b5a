"""The route that moves a volume to another pool. Thread: the asyncio loop."""

from __future__ import annotations

from curve_py.client.pool_moves import operations as move_operations
from metaserver.api.rest import shapes
from metaserver.api.rest.identity import ClusterById, only_if
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PathName
from metaserver.features.volumes.rest import Volume, volume_of

router = api_router("/volumes", tag="volumes")


class NewPlace(shapes.Body):
    pool: shapes.Name
    accept_risk: bool = False


@router.post("/{name}/move", dependencies=only_if("volume", "pool", "claim"))
@needs("MoveVolume")
async def move_volume(cluster: ClusterById, name: PathName, body: NewPlace) -> Volume:
    """Begins to move the volume with its snapshots to another pool. `move_id` is the task, or 0 if
    the volume is there already. A pool that protects it less needs `accept_risk`.
    """
    moving = move_operations.move(name, body.pool, accept_risk=body.accept_risk)
    return volume_of(await cluster.run(moving))
