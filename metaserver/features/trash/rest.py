"""The routes that list, restore and purge deleted volumes. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from fastapi import Path

from curve_py.client.trash import operations as trash
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Limit
from metaserver.features.volumes.rest import Volume, volume_of

router = api_router("/trash", tag="trash")

VolumeId = Annotated[int, Path(ge=1, lt=shapes.ID_END)]


@dataclass(frozen=True)
class TrashPage(shapes.Page):
    volumes: Sequence[trash.TrashedVolume]


class Restoration(shapes.Body):
    """Without a name, the volume gets the one that it had."""

    name: shapes.Text = ""


@router.get("")
@needs("ListTrash")
async def list_trash(
    cluster: Cluster, pool: Filter = "", after: After = 0, limit: Limit = PAGE_DEFAULT
) -> TrashPage:
    """In order of id, and at most 200 on a page."""
    volumes, following = await cluster.run(trash.page(pool, after, limit))
    return TrashPage(volumes, next=following)


@router.post("/{volume_id}/restore")
@needs("RestoreVolume")
async def restore_volume(
    cluster: Cluster, volume_id: VolumeId, body: Restoration | None = None
) -> Volume:
    return volume_of(await cluster.run(trash.restore(volume_id, body.name if body else "")))


@router.delete("/{volume_id}", status_code=204)
@needs("PurgeVolume")
async def purge_volume(cluster: Cluster, volume_id: VolumeId) -> None:
    """Deletes the volume for good."""
    await cluster.run(trash.purge(volume_id))
