"""Changes and checks the settings that pools and projects share. Pure, any thread."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, replace
from typing import TypeVar

from curve_py.errors import InvalidError
from curve_py.records.qos import check_limits
from metaserver.features.pools.records import PoolSettings
from metaserver.features.projects.records import ProjectSettings

QUOTA_MAX = 2**63 - 1
Settings = TypeVar("Settings", PoolSettings, ProjectSettings)


def merged(before: Settings, given: Settings, changed: Iterable[str]) -> Settings:
    """`changed` names fields, and single I/O limits like "max_qos.iops"."""
    for field, _, limit in (path.partition(".") for path in changed):
        if not hasattr(given, field):
            continue
        value = getattr(given, field)
        if limit:
            value = replace(getattr(before, field), **{limit: getattr(value, limit)})
        before = replace(before, **{field: value})
    return before


def complaint_about(settings: PoolSettings | ProjectSettings) -> str | None:
    if max(settings.quota_bytes, settings.used_quota_bytes, settings.volume_quota) > QUOTA_MAX:
        return f"A quota is at most {QUOTA_MAX}."
    default, most = asdict(settings.default_qos), asdict(settings.max_qos)
    try:
        check_limits(default)
        check_limits(most)
    except InvalidError as error:
        return error.message
    for name, limit in most.items():
        if 0 < limit < default[name]:
            return f"The default of {name}, {default[name]}, is above its maximum, {limit}."
    return None
