"""The operations on projects."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import InvalidError
from curve_py.proto import keys_pb2
from curve_py.proto import project_pb2 as pb
from curve_py.records.projects import ProjectInfo, project_info
from curve_py.records.qos import check_limits


def settings_message(
    pools: Sequence[str] | None = None,
    quota_bytes: int | None = None,
    used_quota_bytes: int | None = None,
    volume_quota: int | None = None,
    default_qos: Mapping[str, int] | None = None,
    max_qos: Mapping[str, int] | None = None,
) -> pb.ProjectSettings:
    """None leaves a setting as it is. Raises InvalidError."""
    if isinstance(pools, str):
        pools = [pools]
    for limits in filter(None, (default_qos, max_qos)):
        check_limits(limits)
    return pb.ProjectSettings(
        pools=None if pools is None else pb.PoolNames(names=pools),
        quota_bytes=quota_bytes,
        used_quota_bytes=used_quota_bytes,
        volume_quota=volume_quota,
        default_qos=default_qos,
        max_qos=max_qos,
    )


def create(name: str, settings: pb.ProjectSettings, adopt: bool = False) -> Operation[ProjectInfo]:
    request = pb.PutProjectRequest(name=name, create=True, settings=settings, adopt=adopt)
    return project_info((yield Rpc("PutProject", request)))


def update(name: str, settings: pb.ProjectSettings) -> Operation[ProjectInfo]:
    request = pb.PutProjectRequest(name=name, settings=settings)
    return project_info((yield Rpc("PutProject", request)))


def get(name: str) -> Operation[ProjectInfo]:
    return project_info((yield Rpc("GetProject", pb.ProjectRequest(name=name))))


def get_own() -> Operation[ProjectInfo]:
    key = yield Rpc("GetOwnKey", keys_pb2.GetOwnKeyRequest())
    if not key.project:
        raise InvalidError(
            "No project is named, and your key has none.",
            "Name one from `curve project list`, or use a key that was created with --project.",
        )
    return (yield from get(key.project))


def list_projects() -> Operation[list[ProjectInfo]]:
    answer = yield Rpc("ListProjects", pb.ListProjectsRequest())
    return [project_info(each) for each in answer.projects]


def delete(name: str) -> Operation[None]:
    yield Rpc("DeleteProject", pb.ProjectRequest(name=name))
