"""How many copysets a pool should have. Pure, any thread."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from curve_py.base.types import CHUNK_BYTES, COPYSETS_MAX, REGION_CHUNKS
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Growth, Pool, PoolSettings

COPYSETS_DEFAULT_MIN = 64  # also the fixed default of version 0.1.0
SMALL_CLUSTER_DISKS_MAX = 8  # so few disks fill evenly with COPYSETS_DEFAULT_MIN
REPLICAS_PER_DISK = 100
REPLICAS_PER_DISK_MAX = 400  # of all pools together


def advised_count(
    disks: Sequence[Chunkserver], replica_count: int, other_pools: Iterable[Pool]
) -> int:
    """The power of two that gives each disk at least REPLICAS_PER_DISK replicas.

    It is lower if a copyset would then hold less than one region of a full pool, or if the other
    pools have already put many replicas on the disks.
    """
    count = COPYSETS_DEFAULT_MIN
    if len(disks) <= SMALL_CLUSTER_DISKS_MAX:
        return count
    regions = sum(disk.capacity_bytes for disk in disks) // (REGION_CHUNKS * CHUNK_BYTES)
    taken = sum(pool.copyset_count * pool.replica_count for pool in other_pools)
    replicas_max = min(regions, REPLICAS_PER_DISK_MAX * len(disks) - taken)
    while (
        count < COPYSETS_MAX
        and count * replica_count < REPLICAS_PER_DISK * len(disks)
        and 2 * count * replica_count <= replicas_max
    ):
        count *= 2
    return count


def neighbours(state: MetaState, settings: PoolSettings, own_id: int = 0) -> list[Pool]:
    """The other pools that can have replicas on the disks of a pool with these settings."""
    return [
        pool
        for pool in state.pools.values()
        if pool.pool_id != own_id
        and (not settings.disk_class or pool.settings.disk_class in ("", settings.disk_class))
    ]


def implied_growth(original_count: int) -> Growth:
    """For a pool that states none: any count but the former default was an operator's choice."""
    return Growth.AUTOMATIC if original_count == COPYSETS_DEFAULT_MIN else Growth.MANUAL


def growth_of(pool: Pool) -> Growth:
    """AUTOMATIC or MANUAL."""
    if pool.growth is Growth.UNSTATED:
        return implied_growth(pool.original_count or pool.copyset_count)
    return pool.growth
