"""The routes that show mirrors and switch them over. Thread: the asyncio loop."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass

from curve_py.client.mirrors import operations
from curve_py.client.pools.operations import selection
from curve_py.client.repositories import operations as repository_operations
from curve_py.errors import BusyError
from curve_py.records.mirrors import MirrorClones, MirrorInfo
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import only_same
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Limit, PathName

router = api_router("/mirrors", tag="mirrors")
_SAME = only_same("mirror", "mirror_id", operations.get)

# A repository that hangs holds a thread of asyncio's pool, which the metaserver itself needs.
_moves = asyncio.Semaphore(2)


@dataclass(frozen=True)
class MirrorPage(shapes.Page):
    mirrors: Sequence[MirrorInfo]


class Promotion(shapes.Body):
    """With `force`, the other cluster need not have been demoted. Its later writes are missing.
    The standby first applies newer rounds of the repository, for at most `within_seconds`.
    """

    force: bool = False
    within_seconds: int | None = None


class Drill(shapes.Body):
    suffix: shapes.Name = operations.DRILL_SUFFIX


class Destination(shapes.Body):
    repository: shapes.Name


@router.get("")
@needs("ListMirrors")
async def list_mirrors(
    cluster: Cluster, pool: shapes.OfPool = "", after: After = 0, limit: Limit = PAGE_DEFAULT
) -> MirrorPage:
    """By name, and without their volumes."""
    wanted = await cluster.run(selection(pool))
    mirrors = wanted.of_mirrors(await cluster.run(operations.list_mirrors()))
    page, following = shapes.page_of(mirrors, after, limit)
    return MirrorPage(page, next=following)


@router.get("/{name}")
@needs("GetMirror")
async def get_mirror(cluster: Cluster, name: PathName) -> MirrorInfo:
    return await cluster.run(operations.get(name))


@router.post("/{name}/demote", dependencies=_SAME)
@needs("DemoteMirror")
async def demote_mirror(cluster: Cluster, name: PathName) -> MirrorInfo:
    """Bars the volumes. The role is `demoting` until the final round is sent."""
    return await cluster.run(operations.demote(name, wait=False))


@router.post("/{name}/promote", dependencies=_SAME)
@needs("PromoteMirror")
async def promote_mirror(
    cluster: Cluster, name: PathName, body: Promotion | None = None
) -> MirrorInfo:
    """Without `force`, the role stays `standby` until the final round is applied; ask again."""
    force, within = (body.force, body.within_seconds) if body else (False, None)
    return await cluster.run(operations.promote(name, force=force, within=within, wait=False))


@router.post("/{name}/resync", dependencies=_SAME)
@needs("ResyncMirror")
async def resync_mirror(cluster: Cluster, name: PathName) -> MirrorInfo:
    """Keeps this cluster's diverged data in snapshots, and follows the other cluster."""
    return await cluster.run(operations.resync(name))


@router.post("/{name}/drill", status_code=201, dependencies=_SAME)
@needs("DrillMirror")
async def drill_mirror(cluster: Cluster, name: PathName, body: Drill | None = None) -> MirrorClones:
    """Clones all volumes as of the newest complete round."""
    return await cluster.run(operations.drill(name, (body or Drill()).suffix))


@router.post("/{name}/move", dependencies=_SAME)
@needs("CreateMirror")
async def move_mirror(cluster: Cluster, name: PathName, body: Destination) -> MirrorInfo:
    """Goes on in a named repository, to which the content of the present one has been copied."""
    await cluster.run(operations.get(name))  # `follow` would create a mirror
    # With a URL, `follow` would use the credentials of the metaserver's host.
    target = await cluster.run(repository_operations.get(body.repository))
    if _moves.locked():
        raise BusyError("Other mirrors are being moved.", "Try again.")
    async with _moves:
        return await cluster.run(operations.follow(name, target.name, "", None, None, False))
