"""The routes of named repositories. They never store the credentials of the metaserver's host."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from pydantic import Field

from curve_py.backup.location import absolute_location
from curve_py.client.core.calls import blocking_call
from curve_py.client.repositories import operations
from curve_py.errors import InvalidError
from curve_py.proto.repository_pb2 import PutRepositoryRequest
from curve_py.records.repositories import RepositoryInfo
from metaserver.adapters.repository_calls import off_loop
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import only_same
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.features.backups.rest import Credentials, Url

router = api_router("/repositories", tag="backups")
_SAME = only_same("repository", "changed_at_ms", operations.get)

AgeKey = Annotated[
    str, Field(max_length=8192, description="A public or a private age key, as in its file.")
]


@dataclass(frozen=True)
class RepositoryPage(shapes.Page):
    repositories: Sequence[RepositoryInfo]


class NewRepository(shapes.Body):
    name: shapes.Name
    url: Url
    pool: shapes.Text = ""
    key: AgeKey = ""


class RepositoryChange(shapes.Body):
    url: Url | None = None
    key: AgeKey = ""
    no_encryption: bool = False
    no_credentials: bool = False


@router.get("")
@needs("ListRepositories")
async def list_repositories(
    cluster: Cluster, after: shapes.After = 0, limit: shapes.Limit = shapes.PAGE_DEFAULT
) -> RepositoryPage:
    """In order of name, and without their users."""
    found = await cluster.run(operations.list_repositories())
    page, following = shapes.page_of(found, after, limit)
    return RepositoryPage(page, next=following)


@router.get("/{name}")
@needs("GetRepository")
async def get_repository(cluster: Cluster, name: shapes.PathName) -> RepositoryInfo:
    return await cluster.run(operations.get(name))


@router.post("", status_code=201)
@needs("PutRepository")
async def create_repository(
    cluster: Cluster, credentials: Credentials, body: NewRepository
) -> RepositoryInfo:
    """Tries the URL, and stores it with the credentials and the key."""
    request = PutRepositoryRequest(create=True, secrets=credentials, **body.model_dump())
    return await _put(cluster, request, stores=credentials is not None)


@router.patch("/{name}", dependencies=_SAME)
@needs("PutRepository")
async def update_repository(
    cluster: Cluster, credentials: Credentials, name: shapes.PathName, body: RepositoryChange
) -> RepositoryInfo:
    """Changes what is given, for all users of the name. A new URL needs its credentials."""
    if (body.key and body.no_encryption) or (credentials and body.no_credentials):
        raise InvalidError("A key or credentials cannot be both set and removed.", "Give one.")
    known = await cluster.run(operations.get(name))
    url = None if body.url == known.url else body.url
    is_stated = bool(credentials or body.no_credentials)
    if url and absolute_location(url).bucket and known.has_credentials and not is_stated:
        message = "Stored credentials are not sent to another address."
        raise InvalidError(message, "Give the access key and the secret key with the new URL.")
    key = "" if body.no_encryption else body.key or None
    request = PutRepositoryRequest(name=name, url=url, secrets=credentials, key=key)
    return await _put(cluster, request, stores=bool(credentials) if url or is_stated else None)


async def _put(
    cluster: Cluster, request: PutRepositoryRequest, stores: bool | None
) -> RepositoryInfo:
    if request.url:
        absolute_location(request.url)
    call = blocking_call(cluster.client)
    return await off_loop(lambda: operations.put(call, request, stores_credentials=stores))


@router.delete("/{name}", status_code=204, dependencies=_SAME)
@needs("DeleteRepository")
async def delete_repository(cluster: Cluster, name: shapes.PathName) -> None:
    """Forgets a name that is not in use. The backups stay."""
    await cluster.run(operations.delete(name))
