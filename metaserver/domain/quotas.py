"""The quota and the limit of overcommitment of a pool.

Both limit the provisioned bytes: the sizes of the pool's volumes and shares, without snapshots and
trash. They depend on replicated records alone, so concurrent requests cannot exceed them, and a
chunkserver that is down does not change them (R16). Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.base.command_text import command_text
from curve_py.parsing.sizes import format_size
from curve_py.rules.space import usable_bytes
from metaserver.domain.log_version import LOG_0_5
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Pool


def capacity_bytes(state: MetaState, pool: Pool) -> int:
    """What the pool could store if no other pool used its disks."""
    sizes = [(disk, disk.capacity_bytes) for disk in state.disks_for(pool)]
    return usable_bytes(sizes, pool.failure_domain, pool.replica_count)


def provisionable_bytes(state: MetaState, pool: Pool) -> int | None:
    """How much more its limits admit; None if it has none."""
    provisioned = state.provisioned_bytes[pool.pool_id]
    return min((max(0, limit - provisioned) for limit, _ in _limits(state, pool)), default=None)


def check_fits(state: MetaState, pool: Pool, more_bytes: int) -> None:
    """Raises RefusedError if so many more provisioned bytes would exceed a limit."""
    provisioned = state.provisioned_bytes[pool.pool_id]
    for limit, called in _limits(state, pool):
        if provisioned + more_bytes > limit:
            raise RefusedError(
                Reason.FULL,
                f"Pool '{pool.name}' cannot take {format_size(more_bytes)} more: its volumes have "
                f"{format_size(provisioned)}, and its {called} admits {format_size(limit)}.",
                command_text(
                    "Delete volumes, or raise the limit with `curve pool update {}`.", pool.name
                ),
            )


def _limits(state: MetaState, pool: Pool) -> Iterator[tuple[int, str]]:
    if pool.settings.quota_bytes:
        yield pool.settings.quota_bytes, "quota"
    if percent := pool.settings.overcommit_percent:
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
