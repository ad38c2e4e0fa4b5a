"""The routes that list, restore and purge deleted volumes. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from fastapi import Path

from curve_py.client.trash import operations as trash
from curve_py.rules.selection import Selection
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import only_if
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Limit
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
    cluster: Cluster,
    pool: shapes.OfPool = "",
    label: shapes.WithLabels = (),
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> TrashPage:
    """In order of id."""
    wanted = Selection(None, label)  # the leader looks the pool up
    found: list[trash.TrashedVolume] = []
    following: int | None = after
    while following is not None and len(found) < limit:
        count = trash.PAGE_MAX if label else limit - len(found)
        volumes, following = await cluster.run(trash.page(pool, following, count))
        found += wanted.of(volumes)
    return TrashPage(found[:limit], next=found[limit - 1].volume_id if found[limit:] else following)


@router.post("/{volume_id}/restore")
@needs("RestoreVolume")
async def restore_volume(
    cluster: Cluster, volume_id: VolumeId, body: Restoration | None = None
) -> Volume:
    return volume_of(await cluster.run(trash.restore(volume_id, body.name if body else "")))


@router.delete(
    "/{volume_id}",
    status_code=204,
    dependencies=only_if("deleted volume", "deleted_at_ms", "snapshot_count"),
)
@needs("PurgeVolume")
async def purge_volume(cluster: Cluster, volume_id: VolumeId) -> None:
    """Deletes the volume for good."""
    await cluster.run(trash.purge(volume_id))
