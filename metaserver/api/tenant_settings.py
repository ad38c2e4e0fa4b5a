"""Reads the settings of a pool or a project from a request. Pure, any thread."""

from __future__ import annotations

from typing import Any

from curve_py.proto import meta_pb2, project_pb2, qos_pb2
from curve_py.records.qos import QosLimits
from metaserver.domain.tenant_settings import Settings


def settings_from(
    kind: type[Settings], message: meta_pb2.PoolSettings | project_pb2.ProjectSettings
) -> tuple[Settings, tuple[str, ...]]:
    """Also returns which of them the request sets, as `merged` takes that."""
    values: dict[str, Any] = {}
    changed: list[str] = []
    for field, value in message.ListFields():
        if isinstance(value, qos_pb2.QosLimits):
            limits = {each.name: number for each, number in value.ListFields()}
            values[field.name] = QosLimits(**limits)
            changed += (f"{field.name}.{name}" for name in limits)
        else:
            is_names = isinstance(value, project_pb2.PoolNames)
            values[field.name] = tuple(dict.fromkeys(value.names)) if is_names else value
            changed.append(field.name)
    return kind(**values), tuple(changed)
