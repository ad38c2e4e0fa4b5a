"""Projects, and what they use."""

from __future__ import annotations

from dataclasses import dataclass

from curve_py.proto import project_pb2 as pb
from curve_py.records.by_name import record_from
from curve_py.records.qos import QosLimits

# The remedy by which a client knows that a new project lacks only consent.
NEEDS_ADOPT = "Give --adopt if they belong to it, or choose another name."


@dataclass(frozen=True, slots=True)
class ProjectUse:
    """What a project has in one pool."""

    pool_name: str
    volume_count: int
    provisioned_bytes: int
    used_bytes: int | None  # of one replica, with snapshots and trash; None: not counted yet
    read_iops: float
    write_iops: float
    read_bytes_per_second: float
    write_bytes_per_second: float


@dataclass(frozen=True, slots=True)
class ProjectInfo:
    """A tenant that owns every name which begins with its own and a dot. A quota of 0 is none."""

    name: str
    created_at_ms: int
    pools: tuple[str, ...]  # that it may use; the first gets its new volumes. Empty: all
    quota_bytes: int  # for the sizes of its volumes
    used_quota_bytes: int
    volume_quota: int
    default_qos: QosLimits
    max_qos: QosLimits
    use: tuple[ProjectUse, ...]


def project_info(message: pb.Project) -> ProjectInfo:
    settings = message.settings
    return record_from(
        ProjectInfo,
        settings,
        name=message.name,
        created_at_ms=message.created_at_ms,
        pools=tuple(settings.pools.names),
        default_qos=record_from(QosLimits, settings.default_qos),
        max_qos=record_from(QosLimits, settings.max_qos),
        use=tuple(map(_use, message.use)),
    )


def _use(message: pb.ProjectUse) -> ProjectUse:
    used_bytes = message.used_bytes if message.HasField("used_bytes") else None
    return record_from(ProjectUse, message, used_bytes=used_bytes)
