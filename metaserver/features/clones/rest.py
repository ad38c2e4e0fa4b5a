"""The routes that clone and roll back, and that list the relatives of a volume."""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Literal

from curve_py.client.clones import operations as clone_operations
from curve_py.client.core.requests import get_volume
from curve_py.client.snapshots import operations as snapshot_operations
from curve_py.errors import NotFoundError
from curve_py.proto.snapshot_pb2 import ListOffersRequest
from curve_py.records.snapshots import OfferInfo, offer_info
from metaserver.api.convert import shown_source_name
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import ClusterById
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Limit, Page, PathName, page_of
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState, not_found
from metaserver.features.volumes.records import Volume
from metaserver.features.volumes.rest import NewClone, volume_of
from metaserver.features.volumes.rest import Volume as VolumeAnswer
from metaserver.service.acting_key import is_visible
from metaserver.service.passes import in_slices

router = api_router()

_LEAVES_PER_SLICE = 200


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
    cluster: ClusterById, name: PathName, after: After = 0, limit: Limit = PAGE_DEFAULT
) -> FamilyPage:
    """The tree of snapshots and clones that the volume is in. Parents precede their children."""
    volume = await cluster.run(get_volume(name))  # the leader refuses a volume of another pool
    state = await cluster.current_state()
    top = state.find_volume("", volume.volume_id)
    if top is None or not _is_shown(state, top):
        raise NotFoundError(not_found(name, 0))
    while (parent := state.volumes.get(_parent_id(top))) and _is_shown(state, parent):
        top = parent
    members = [_root(state, top)]
    for number, member in enumerate(members, 1):  # breadth first: the list grows as it is read
        if (missing := after + limit + 1 - len(members)) <= 0:
            break
        children = list(islice(_children(state, member.id), missing))
        members += [_member(each) async for each in in_slices(children)]
        if children or number % _LEAVES_PER_SLICE == 0:
            await asyncio.sleep(0)
    page, following = page_of(members, after, limit)
    return FamilyPage(page, next=following)


def _is_shown(state: MetaState, volume: Volume) -> bool:
    return (volume.is_plain or volume.is_listed_snapshot) and is_visible(state, volume.volume_id)


def _children(state: MetaState, parent_id: int) -> Iterator[Volume]:
    ids = heapq.merge(*(state.snapshots.find(by, parent_id) for by in (By.VOLUME_ID, By.SOURCE)))
    return (each for each in map(state.volumes.__getitem__, ids) if _is_shown(state, each))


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


def _root(state: MetaState, top: Volume) -> Member:
    """The family begins below a parent whose name the key may not learn."""
    if _parent_id(top) and (parent := _absent_parent(state, top)).name:
        return parent
    return replace(_member(top), parent_id=0)


def _absent_parent(state: MetaState, child: Volume) -> Member:
    """It is deleted, or belongs to the project that has offered it."""
    is_deleted = not (child.origin and child.origin.receiver and child.source_id in state.volumes)
    name = child.name.partition("@")[0] if child.snapshot else shown_source_name(child)
    return Member(
        _parent_id(child), 0, name, "snapshot" if "@" in name else "volume", is_deleted, 0, 0
    )


@dataclass(frozen=True)
class OfferPage(Page):
    offers: Sequence[OfferInfo]


@router.get("/offers", tags=["snapshots"])
@needs("ListOffers")
async def list_offers(
    cluster: Cluster, project: Filter = "", after: After = 0, limit: Limit = PAGE_DEFAULT
) -> OfferPage:
    """The snapshots of others that a project may clone; by default, the project of the key."""
    request = ListOffersRequest(project=project, after_id=after, limit=limit)
    page = await cluster.client.call("ListOffers", request)
    offers = [offer_info(each) for each in page.offers]
    return OfferPage(offers, next=offers[-1].snapshot_id if page.more else None)


@router.post("/volumes/{name}/clone", status_code=201, tags=["volumes"])
@needs("CloneVolume")
async def clone_volume(cluster: ClusterById, name: PathName, body: NewClone) -> VolumeAnswer:
    """By default, the clone has the size and the pool of its source."""
    return volume_of(await cluster.run(clone_operations.clone(name, **body.model_dump())))


@router.post("/snapshots/{name}/clone", status_code=201, tags=["snapshots"])
@needs("CloneVolume")
async def clone_snapshot(cluster: ClusterById, name: PathName, body: NewClone) -> VolumeAnswer:
    snapshot_operations.split_name(name)
    return await clone_volume(cluster, name, body)


@router.post("/snapshots/{name}/rollback", tags=["snapshots"])
@needs("RollbackVolume")
async def roll_back(cluster: ClusterById, name: PathName) -> VolumeAnswer:
    """Discards all that was written to the volume since the snapshot."""
    return volume_of(await cluster.run(snapshot_operations.rollback(name)))
