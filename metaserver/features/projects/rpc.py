"""The RPCs about projects. A limited key learns of no project but its own."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any

from curve_py.base import clock
from curve_py.proto import project_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.convert import request_id_of
from metaserver.api.rpc import CLUSTER_ADMINS, VIEWERS, Calls, rpc
from metaserver.api.tenant_settings import settings_from
from metaserver.domain.projects import need_project
from metaserver.domain.state import MetaState
from metaserver.domain.touches import PROJECT
from metaserver.features.projects import commands
from metaserver.features.projects.records import Project, ProjectSettings
from metaserver.features.projects.usage import Count, Io, UsageMeter, uses_of
from metaserver.service.acting_key import visible_projects
from metaserver.service.passes import in_slices


@dataclass
class ProjectCalls(Calls):
    _usage: UsageMeter

    @rpc(CLUSTER_ADMINS, PROJECT)
    async def PutProject(self, request: pb.PutProjectRequest, _: Any) -> pb.Project:
        request_id = request_id_of(request.header)
        settings, changed = settings_from(ProjectSettings, request.settings)
        command = commands.PutProject(
            request_id,
            clock.now_ms(),
            request.name,
            settings,
            changed,
            request.create,
            request.adopt,
        )
        await self._meta.change(command)
        return _message(self._state, need_project(self._state, request.name), self._usage.last, {})

    @rpc(CLUSTER_ADMINS, PROJECT)
    async def DeleteProject(self, request: pb.ProjectRequest, _: Any) -> Empty:
        await self._meta.change(commands.DeleteProject(request_id_of(request.header), request.name))
        return Empty()

    @rpc(VIEWERS, PROJECT)
    async def GetProject(self, request: pb.ProjectRequest, _: Any) -> pb.Project:
        state = await self._replicator.read_barrier()
        project = need_project(state, request.name)
        return _message(state, project, *await self._usage.read())

    @rpc(VIEWERS)
    async def ListProjects(self, request: pb.ListProjectsRequest, _: Any) -> pb.ProjectList:
        state = await self._replicator.read_barrier()
        found = sorted(visible_projects(state), key=lambda each: each.name)
        if not found:
            return pb.ProjectList()
        count, io = await self._usage.read()
        listed = [_message(state, each, count, io) async for each in in_slices(found)]
        return pb.ProjectList(projects=listed)


def _message(state: MetaState, project: Project, count: Count | None, io: Io) -> pb.Project:
    settings = asdict(project.settings) | {"pools": pb.PoolNames(names=project.settings.pools)}
    message = pb.Project(name=project.name, created_at_ms=project.created_at_ms, settings=settings)
    message.use.extend(uses_of(state, project, count, io))
    return message
