"""The routes for projects. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Annotated, Literal

from pydantic import Field

from curve_py.client.projects import operations
from curve_py.proto import project_pb2 as pb
from curve_py.records.projects import ProjectInfo, ProjectUse
from metaserver.api.rest import shapes
from metaserver.api.rest.backend import Cluster
from metaserver.api.rest.identity import only_if
from metaserver.api.rest.limits import TenantSettings
from metaserver.api.rest.permissions import needs
from metaserver.api.rest.routers import api_router
from metaserver.api.rest.shapes import PAGE_DEFAULT, After, Filter, Limit, PathName

router = api_router("/projects", tag="projects")
_SAME = only_if("project", "created_at_ms")

_FIGURES: dict[str, Callable[[ProjectUse], float]] = {
    "volumes": lambda use: use.volume_count,
    "provisioned": lambda use: use.provisioned_bytes,
    "used": lambda use: use.used_bytes or 0,
    "iops": lambda use: use.read_iops + use.write_iops,
    "throughput": lambda use: use.read_bytes_per_second + use.write_bytes_per_second,
}


@dataclass(frozen=True)
class ProjectPage(shapes.Page):
    projects: Sequence[ProjectInfo]
    total: int  # on all pages


class ProjectSettings(TenantSettings):
    """A setting that is left out stays, and 0 removes it."""

    pools: Annotated[list[shapes.Name], Field(max_length=1000)] | None = Field(
        None, description="That it may use; the first gets its new volumes. Empty: all."
    )

    def message(self) -> pb.ProjectSettings:
        return operations.settings_message(self.pools, **self.message_fields())


class NewProject(ProjectSettings):
    """It owns every name that begins with its own and a dot."""

    name: shapes.Name
    adopt: bool = False


@router.get("")
@needs("ListProjects")
async def list_projects(
    cluster: Cluster,
    search: Filter = "",
    sort: Literal["name", "volumes", "provisioned", "used", "iops", "throughput"] = "name",
    descending: bool = False,
    after: After = 0,
    limit: Limit = PAGE_DEFAULT,
) -> ProjectPage:
    """With their use in each pool. `search` is a part of the name, in any letter case."""

    def rank(project: ProjectInfo) -> tuple[float, str]:
        figure = sum(map(_FIGURES[sort], project.use)) if sort in _FIGURES else 0
        return figure, shapes.name_rank(project.name)

    projects = await cluster.run(operations.list_projects())
    found = [each for each in projects if search.casefold() in each.name.casefold()]
    page, following = shapes.page_of(sorted(found, key=rank, reverse=descending), after, limit)
    return ProjectPage(page, len(found), next=following)


@router.post("", status_code=201)
@needs("PutProject")
async def create_project(cluster: Cluster, body: NewProject) -> ProjectInfo:
    """It needs `adopt` to take over existing names."""
    return await cluster.run(operations.create(body.name, body.message(), body.adopt))


@router.get("/{name}")
@needs("GetProject")
async def get_project(cluster: Cluster, name: PathName) -> ProjectInfo:
    return await cluster.run(operations.get(name))


@router.patch("/{name}", dependencies=_SAME)
@needs("PutProject")
async def update_project(cluster: Cluster, name: PathName, body: ProjectSettings) -> ProjectInfo:
    return await cluster.run(operations.update(name, body.message()))


@router.delete("/{name}", status_code=204, dependencies=_SAME)
@needs("DeleteProject")
async def delete_project(cluster: Cluster, name: PathName) -> None:
    """It must own nothing, and have no valid key."""
    await cluster.run(operations.delete(name))
