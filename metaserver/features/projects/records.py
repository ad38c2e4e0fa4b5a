"""The record of a project. It lists nothing that it owns, because the names say so."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace

from curve_py.records.qos import NO_LIMITS, QosLimits
from metaserver.domain.log_version import LOG_0_7, since

PROJECTS_MAX = 2000


@dataclass(frozen=True, slots=True)
class ProjectSettings:
    """Zero or empty means none. The fields that PoolSettings has too mean the same there."""

    pools: tuple[str, ...] = ()  # that it may use; the first gets its new volumes. Empty: all
    quota_bytes: int = 0
    used_quota_bytes: int = 0
    volume_quota: int = 0
    default_qos: QosLimits = NO_LIMITS
    max_qos: QosLimits = NO_LIMITS


@since(LOG_0_7)
@dataclass(frozen=True, slots=True)
class Project:
    name: str
    created_at_ms: int
    settings: ProjectSettings = ProjectSettings()

    def may_use(self, pool_name: str) -> bool:
        return not self.settings.pools or pool_name in self.settings.pools

    def with_pools(self, names: Iterable[str]) -> Project:
        return replace(self, settings=replace(self.settings, pools=tuple(dict.fromkeys(names))))
