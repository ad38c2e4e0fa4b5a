"""What the project of a StorageClass means for its claims (docs/reference/csi.md#projects).

The metaservers enforce a project's pools, quotas and limits. The driver's key may reach every
project, so the driver itself keeps one project's data out of another's claims. The coroutines
belong to the asyncio loop, and raise CsiError and CurveError.
"""

from __future__ import annotations

from csi_driver.failures import invalid
from csi_driver.pools import DEFAULT_POOL
from curve_py.base.command_text import command_text
from curve_py.base.types import name_prefix
from curve_py.client.core.calls import run_async
from curve_py.client.projects import operations
from curve_py.errors import ForbiddenError, NotFoundError, UnsupportedError
from curve_py.proto.snapshot_pb2 import ListOffersRequest
from curve_py.records.projects import ProjectInfo
from curve_py.service.meta_client import AsyncMetaClient


async def need_project(client: AsyncMetaClient, name: str) -> ProjectInfo | None:
    """None for a class that names no project."""
    if not name:
        return None
    try:
        return await run_async(client, operations.get(name))
    except NotFoundError:
        raise invalid(
            f"There is no project '{name}', which the StorageClass names. "
            + command_text("Create it with `curve project create {}`.", name)
        ) from None


def pool_for(project: ProjectInfo | None, asked: str) -> str:
    """The pool of a new volume. `asked` is empty if the classes name none."""
    if project is None or not project.pools:
        return asked or DEFAULT_POOL
    if asked and asked not in project.pools:
        raise invalid(
            f"Project '{project.name}' may not use pool {asked!r:.130}. Use a class with one of "
            f"its pools ({', '.join(project.pools)}), or add that pool to the project."
        )
    return asked or project.pools[0]


def writable_bytes(project: ProjectInfo) -> int | None:
    """What its quota of used space leaves. None: it has no such quota."""
    used_bytes = sum(each.used_bytes or 0 for each in project.use)
    return max(0, project.used_quota_bytes - used_bytes) if project.used_quota_bytes else None


def provisionable_bytes(project: ProjectInfo) -> int | None:
    """The largest new volume that its quotas admit. None: any."""
    volume_count = sum(each.volume_count for each in project.use)
    if 0 < project.volume_quota <= volume_count or writable_bytes(project) == 0:
        return 0
    provisioned_bytes = sum(each.provisioned_bytes for each in project.use)
    return max(0, project.quota_bytes - provisioned_bytes) if project.quota_bytes else None


async def check_may_copy(
    client: AsyncMetaClient, source_name: str, project: str, snapshot_id: int = 0
) -> None:
    """A source that no project owns may enter one, because a claim's volume cannot be renamed."""
    owner = name_prefix(source_name)
    if owner in ("", project):
        return
    try:
        await run_async(client, operations.get(owner))
    except (NotFoundError, UnsupportedError):  # the name merely has a dot
        return
    except ForbiddenError:  # the driver's key is limited, and the metaservers judge by that
        return
    if project and snapshot_id:
        request = ListOffersRequest(project=project, after_id=snapshot_id - 1, limit=1)
        if any(
            each.id == snapshot_id for each in (await client.call("ListOffers", request)).offers
        ):
            return
    offer = ", or clone a snapshot that `curve snapshot offer` has offered" if project else ""
    raise invalid(
        "The source belongs to a project that the StorageClass does not name. Use a class of the "
        f"source's project{offer}."
    )
