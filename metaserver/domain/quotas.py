"""The quotas of projects and pools, and a pool's limit of overcommitment.

Every command that adds a volume or provisioned bytes calls `admit`. Its limits depend on replicated
records alone, so concurrent requests cannot exceed them, and a chunkserver that is down does not
change them (R16). Only the leader knows the used space, so it checks that quota before it proposes
a command (features/projects/used_quota.py). Thread: the asyncio loop.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from curve_py.base.command_text import command_text
from curve_py.errors import NoSpaceError
from curve_py.parsing.sizes import format_size
from curve_py.rules.space import usable_bytes
from metaserver.domain.log_version import LOG_0_5
from metaserver.domain.projects import check_may_use, project_of
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Pool
from metaserver.features.projects.records import Project
from metaserver.features.volumes.records import Volume

Tenant = Project | Pool


class Addition(NamedTuple):
    """What the pool, and the project that owns the name, are to get."""

    name: str
    pool: Pool
    size_bytes: int
    volume_count: int = 1
    present: Volume | None = None  # it moves or is renamed, so its present tenants get nothing


class UsedQuotaError(NoSpaceError):
    """A group of snapshots may span projects, so each refused volume has an error of its own."""

    def __init__(self, by_volume: Mapping[int, NoSpaceError]) -> None:
        first = next(iter(by_volume.values()))
        super().__init__(first.message, first.remedy)
        self.by_volume = by_volume


def growth(state: MetaState, volume: Volume, more_bytes: int) -> Addition:
    return Addition(volume.name, state.pools[volume.pool_id], more_bytes, volume_count=0)


def tenants_of(state: MetaState, addition: Addition) -> Iterator[Tenant]:
    present, project = addition.present, project_of(state, addition.name)
    if project and not (present and project_of(state, present.name) is project):
        yield project
    if not (present and present.pool_id == addition.pool.pool_id):
        yield addition.pool


def kind_of(tenant: Tenant) -> str:
    return "pool" if isinstance(tenant, Pool) else "project"


def provisioned_bytes(state: MetaState, tenant: Tenant) -> int:
    """The sizes of its volumes and shares, without snapshots and trash."""
    if isinstance(tenant, Pool):
        return state.provisioned_bytes[tenant.pool_id]
    return sum(state.prefix_bytes[tenant.name, pool_id] for pool_id in state.pools)


def volume_count(state: MetaState, tenant: Tenant) -> int:
    if isinstance(tenant, Pool):
        return state.volume_count(tenant.pool_id)
    return sum(state.prefix_counts[tenant.name, pool_id] for pool_id in state.pools)


def capacity_bytes(state: MetaState, pool: Pool) -> int:
    """What the pool could store if no other pool used its disks."""
    sizes = [(disk, disk.capacity_bytes) for disk in state.disks_for(pool)]
    return usable_bytes(sizes, pool.failure_domain, pool.replica_count)


def provisionable_bytes(state: MetaState, pool: Pool) -> int | None:
    """How much more its limits admit; None if it has none."""
    provisioned = state.provisioned_bytes[pool.pool_id]
    return min((max(0, limit - provisioned) for limit, _ in _limits(state, pool)), default=None)


def admit(state: MetaState, *additions: Addition) -> None:
    """Raises RefusedError unless the projects may use the pools, and all additions fit together."""
    sizes: Counter[tuple[str, str]] = Counter()
    counts: Counter[tuple[str, str]] = Counter()
    tenants: dict[tuple[str, str], tuple[Tenant, str]] = {}
    for each in additions:
        if each.volume_count:
            check_may_use(state, each.name, each.pool)
        for tenant in tenants_of(state, each):
            key = kind_of(tenant), tenant.name
            tenants[key] = tenant, each.name
            sizes[key] += each.size_bytes
            counts[key] += each.volume_count
    for key, (tenant, name) in tenants.items():
        if excess := next(_excesses(state, tenant, sizes[key], counts[key]), ""):
            message = f"{kind_of(tenant).capitalize()} '{tenant.name}' cannot take {excess}."
            raise RefusedError(Reason.FULL, message, remedy(state, tenant, name, "Delete volumes"))


def remedy(state: MetaState, tenant: Tenant, name: str, freeing: str) -> str:
    """A project's keys can raise no limit, and can free only their own part of a pool."""
    raising = command_text("`curve {} update {}`", kind_of(tenant), tenant.name)
    if project_of(state, name) is None:
        return f"{freeing}, or raise the limit with {raising}."
    if isinstance(tenant, Pool):
        freeing += " of the project in this pool, use another pool"
    return f"{freeing}, or ask an admin of the cluster to raise the limit with {raising}."


def _excesses(state: MetaState, tenant: Tenant, more_bytes: int, more_count: int) -> Iterator[str]:
    provisioned = provisioned_bytes(state, tenant)
    for limit, called in _limits(state, tenant):
        if provisioned + more_bytes > limit:
            yield (
                f"{format_size(more_bytes)} more: its volumes have {format_size(provisioned)}, and "
                f"its {called} admits {format_size(limit)}"
            )
    count, most = volume_count(state, tenant), tenant.settings.volume_quota
    if more_count and 0 < most < count + more_count:
        wanted = "another volume" if more_count == 1 else f"{more_count} more volumes"
        yield f"{wanted}: it has {count}, and its quota admits {most}"


def _limits(state: MetaState, tenant: Tenant) -> Iterator[tuple[int, str]]:
    if tenant.settings.quota_bytes:
        yield tenant.settings.quota_bytes, "quota"
    if isinstance(pool := tenant, Pool) and (percent := pool.settings.overcommit_percent):
        even = sum(disk.capacity_bytes for disk in state.disks_for(pool)) // pool.replica_count
        # Earlier entries were judged without the failure domains, and must replay so (R16).
        capacity = capacity_bytes(state, pool) if state.log_version >= LOG_0_5 else even
        called = "limit of overcommitment"
        if capacity < even:
            called += (
                f" ({percent} % of {format_size(capacity)}, which is all that its "
                f"{pool.failure_domain}s of unequal size can hold)"
            )
        yield capacity * percent // 100, called
