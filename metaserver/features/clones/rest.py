"""The routes that clone and roll back, and that list the relatives of a volume."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from fastapi import APIRouter

from curve_py.client.clones import operations as clone_operations
from curve_py.client.core.requests import get_volume
from curve_py.client.snapshots import operations as snapshot_operations
from curve_py.errors import NotFoundError
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Limit, Page, PathName, page_of
from metaserver.domain.state import not_found
from metaserver.features.volumes.records import Volume
from metaserver.features.volumes.rest import NewClone, volume_of
from metaserver.features.volumes.rest import Volume as VolumeAnswer
from metaserver.service.acting_key import is_visible, own_pool
from metaserver.service.passes import in_slices

router = APIRouter()


@dataclass(frozen=True, slots=True)
class Member:
    id: int
    parent_id: int  # 0: it is the root
    name: str
    kind: Literal["volume", "snapshot"]
    deleted: bool
    size_bytes: int
    created_at_ms: int


@dataclass(frozen=True)
class FamilyPage(Page):
    members: Sequence[Member]


@router.get("/volumes/{name}/family", tags=["volumes"])
@needs("ListVolumes")
async def get_family(
    cluster: Cluster, name: PathName, after: After = 0, limit: Limit = PAGE_DEFAULT
) -> FamilyPage:
    """The tree of snapshots and clones that the volume is in. Parents precede their children."""
    state = await cluster.current_state()
    top, volumes = state.find_volume(name, 0), dict(state.volumes)
    if own_pool():  # the leader refuses a volume of another pool
        await cluster.run(get_volume(name))
        volumes = {i: volumes[i] async for i in in_slices(volumes) if is_visible(state, i)}
    if top is None or top.hidden or top.volume_id not in volumes:
        raise NotFoundError(not_found(name, 0))
    while (parent := volumes.get(_parent_id(top))) and not (parent.hidden or parent.trashed):
        top = parent
    children: defaultdict[int, list[int]] = defaultdict(list)
    async for volume in in_slices(volumes.values()):
        if volume.is_plain or volume.is_listed_snapshot:
            children[_parent_id(volume)].append(volume.volume_id)
    deleted_id = _parent_id(top)
    ids = [deleted_id or top.volume_id]
    for member_id in ids:  # breadth first: the list grows as it is read
        ids += children.get(member_id, ())
    page, following = page_of(ids, after, limit)
    members = [_deleted_parent(top) if i == deleted_id else _member(volumes[i]) for i in page]
    return FamilyPage(members, next=following)


def _parent_id(volume: Volume) -> int:
    return volume.snapshot.volume_id if volume.snapshot else volume.source_id


def _member(volume: Volume) -> Member:
    return Member(
        id=volume.volume_id,
        parent_id=_parent_id(volume),
        name=volume.name,
        kind="snapshot" if volume.snapshot else "volume",
        deleted=False,
        size_bytes=volume.size_bytes,
        created_at_ms=volume.created_at_ms,
    )


def _deleted_parent(child: Volume) -> Member:
    name = child.name.partition("@")[0] if child.snapshot else child.source_name
    return Member(_parent_id(child), 0, name, "snapshot" if "@" in name else "volume", True, 0, 0)


@router.post("/volumes/{name}/clone", status_code=201, tags=["volumes"])
@needs("CloneVolume")
async def clone_volume(cluster: Cluster, name: PathName, body: NewClone) -> VolumeAnswer:
    """By default, the clone has the size and the pool of its source."""
    return volume_of(await cluster.run(clone_operations.clone(name, **body.model_dump())))


@router.post("/snapshots/{name}/clone", status_code=201, tags=["snapshots"])
@needs("CloneVolume")
async def clone_snapshot(cluster: Cluster, name: PathName, body: NewClone) -> VolumeAnswer:
    snapshot_operations.split_name(name)
    return await clone_volume(cluster, name, body)


@router.post("/snapshots/{name}/rollback", tags=["snapshots"])
@needs("RollbackVolume")
async def roll_back(cluster: Cluster, name: PathName) -> VolumeAnswer:
    """Discards all that was written to the volume since the snapshot."""
    return volume_of(await cluster.run(snapshot_operations.rollback(name)))
