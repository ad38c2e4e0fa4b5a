"""The I/O limits that apply to a volume, from its own, its project's and its pool's.

Nothing is copied into a volume's record, so the result is right however the volume came to its name
and its pool. Commands rely on this module, so it is a part of the log's format (R16). Thread: the
asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from curve_py.records.qos import NO_LIMITS, QosLimits, capped, with_defaults
from metaserver.domain.projects import owning_name, project_of
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import PoolSettings
from metaserver.features.projects.records import ProjectSettings
from metaserver.features.volumes.records import Volume

Settings = PoolSettings | ProjectSettings


def _tenants(state: MetaState, record: Volume) -> dict[str, Settings]:
    """By a text like "pool 'fast'". The project comes first, because its defaults win."""
    pool, tenants = state.pools[record.pool_id], dict[str, Settings]()
    if state.projects and (project := project_of(state, owning_name(state, record))):
        tenants[f"project '{project.name}'"] = project.settings
    tenants[f"pool '{pool.name}'"] = pool.settings
    return tenants


def maximums(state: MetaState, record: Volume) -> dict[str, QosLimits]:
    return {owner: settings.max_qos for owner, settings in _tenants(state, record).items()}


def effective_limits(state: MetaState, record: Volume) -> QosLimits:
    """A snapshot gets only the maximums, because nobody could raise its limits above a default."""
    limits, tenants = record.qos, _tenants(state, record).values()
    for settings in tenants:
        if record.snapshot is None and settings.default_qos is not NO_LIMITS:
            limits = with_defaults(limits, settings.default_qos)
    for settings in tenants:
        if settings.max_qos is not NO_LIMITS:
            limits = capped(limits, settings.max_qos)
    return limits


def renew_maps(state: MetaState, before: Settings, after: Settings, ids: Iterable[int]) -> None:
    """Sends changed limits to the clients of these records. An attach raises the version anyway."""
    if (before.default_qos, before.max_qos) != (after.default_qos, after.max_qos):
        for record in [state.volumes[each] for each in sorted(ids)]:
            if record.attachments:
                state.put_volume(replace(record, version=state.next_version()))
