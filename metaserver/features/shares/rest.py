"""The routes for shares. They do not wait for a share server: a share's `settled` says when its
server has applied a change. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from pydantic import Field

from curve_py.client.core.requests import not_published
from curve_py.client.pools.operations import selection
from curve_py.client.shares import operations
from curve_py.records.shares import ShareInfo, ShareServerInfo
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import SAME_FATE, ClusterById
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Force, Limit, PathName, extended
from metaserver.features.volumes.rest import NewLayout, NewSize, Unpublished, Withdrawal

router = api_router("/shares", tag="shares")


@dataclass(frozen=True)
class Share(ShareInfo):
    csi_id: str = ""
    mount_command: str = ""


@dataclass(frozen=True)
class SharePage(shapes.Page):
    shares: Sequence[Share]
    servers: Sequence[ShareServerInfo]


class NewShare(NewLayout):
    allow: list[shapes.Name] = Field([], description="Networks to admit, like 10.0.0.0/24.")
    floating_address: shapes.Text = ""


class ShareChange(shapes.Body):
    allow: list[shapes.Name] = Field([], description="Further networks to admit.")
    disallow: list[shapes.Name] = Field([], description="Networks to admit no longer.")
    floating_address: shapes.Text | None = Field(None, description="An empty text removes it.")


@router.get("")
@needs("ListShares")
async def list_shares(
    cluster: Cluster,
    pool: shapes.OfPool = "",
    label: shapes.WithLabels = (),
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> SharePage:
    wanted = await cluster.run(selection(pool, label))
    listed = await cluster.run(operations.list_shares())
    shares = wanted.of(listed.shares)
    page, following = shapes.page_by_id(shares, lambda each: each.volume_id, after, limit)
    return SharePage([extended(Share, each) for each in page], listed.servers, next=following)


@router.post("", status_code=201)
@needs("CreateShare")
async def create_share(cluster: Cluster, body: NewShare) -> Share:
    return extended(Share, await cluster.run(operations.create(**body.model_dump())))


@router.get("/{name}")
@needs("GetShare")
async def get_share(cluster: Cluster, name: PathName) -> Share:
    """With its clients and directories, which the list leaves out."""
    return extended(Share, await cluster.run(operations.get(name)))


@router.patch("/{name}")
@needs("UpdateShare")
async def update_share(cluster: ClusterById, name: PathName, body: ShareChange) -> Share:
    return extended(Share, await cluster.run(operations.update(name, **body.model_dump())))


@router.delete("/{name}", status_code=204, dependencies=SAME_FATE)
@needs("DeleteVolume")
async def delete_share(
    cluster: ClusterById, name: PathName, force: Force = False, skip_trash: shapes.SkipTrash = False
) -> None:
    await cluster.run(operations.delete(name, force, skip_trash))


@router.post("/{name}/resize")
@needs("ResizeVolume")
async def resize_share(cluster: ClusterById, name: PathName, body: NewSize) -> Share:
    return extended(Share, await cluster.run(operations.resize(name, body.size)))


@router.post("/{name}/unpublish")
@needs("UnpublishShare")
async def unpublish_share(
    cluster: ClusterById, name: PathName, body: Withdrawal | None = None
) -> Unpublished:
    node, force = (body.node or "", body.force) if body else ("", False)
    if not (nodes := await cluster.run(operations.unpublish(name, node, force))):
        raise not_published("share", name, node)
    return Unpublished(nodes)
