"""Which copysets a volume reaches: those that hold one of its regions at its present size.

A client sends requests for a volume only to these copysets, so only they need its fence (R12).
Invariant: the set never shrinks, because a volume's size only grows and the rest of its layout
never changes. Must not know time, randomness or the network (R16). Pure, any thread.
"""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache

from curve_py.rules.placement import CHUNK_BYTES, copyset_index
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Copyset, Growth, Pool
from metaserver.features.volumes.records import Deletion, Volume, data_id

# With this many regions per copyset, a volume misses a given copyset with a probability of 1e-7.
# It then counts as reaching all of them, which is safe and needs no hashing.
_REGIONS_PER_COPYSET_MAX = 16
_DELETION_INDEXES_MAX = 256


def copyset_count(pool: Pool, volume: Volume) -> int:
    """The length of the prefix of the pool's table over which the volume is spread."""
    return volume.copyset_count or pool.original_count or pool.copyset_count


def count_for_new_volume(pool: Pool) -> int:
    """The value of `Volume.copyset_count` for a volume that is created now."""
    return pool.usable_count if pool.original_count else 0


def region_count(volume: Volume) -> int:
    """The volume has the regions from 0 up to this number, exclusive."""
    row_bytes = volume.stripe_count * volume.region_chunks * CHUNK_BYTES
    rows, rest_bytes = divmod(volume.size_bytes, row_bytes)
    columns = min(volume.stripe_count, -(-rest_bytes // volume.stripe_unit_bytes))
    return rows * volume.stripe_count + columns


def reached_indexes(pool: Pool, volume: Volume) -> frozenset[int]:
    """The positions in the pool's table of the copysets that the volume reaches."""
    count = copyset_count(pool, volume)
    regions = region_count(volume)
    if regions >= _REGIONS_PER_COPYSET_MAX * count:
        return _all_indexes(count)
    return _hashed_indexes(volume.placement_id, regions, count)


def reaches_any(pool: Pool, volume: Volume, indexes: frozenset[int]) -> bool:
    """Like `reached_indexes`, but it stops at the first of these positions."""
    count, regions = copyset_count(pool, volume), region_count(volume)
    if all(index >= count for index in indexes):
        return False
    return regions >= _REGIONS_PER_COPYSET_MAX * count or any(
        copyset_index(volume.placement_id, region, count) in indexes for region in range(regions)
    )


def reached_copysets(state: MetaState, volume: Volume) -> list[Copyset]:
    """In order of id. The volume need not be in the state, but its pool must be."""
    first = volume.pool_id << 32
    indexes = reached_indexes(state.pools[volume.pool_id], volume)
    return [state.copysets[first + index] for index in sorted(indexes)]


def home_copyset_id(pool: Pool, volume: Volume) -> int:
    """The copyset in which the volume begins, and which it therefore reaches at every size."""
    return pool.pool_id << 32 | copyset_index(volume.placement_id, 0, copyset_count(pool, volume))


def is_fenced_by_reach(state: MetaState) -> bool:
    """Whether only the copysets that a volume reaches get its fences.

    A leader of release 0.1.0 resizes a volume without sending its fence. Until none can lead, every
    copyset of the pool therefore gets every fence. Commands depend on this rule, so it stays as
    release 0.2.0 applies it, and does not use the log version (R16).
    """
    return bool(state.agreement.required or state.deleted_pools) or any(
        pool.original_count or pool.growth is not Growth.UNSTATED for pool in state.pools.values()
    )


def fenced_copysets(state: MetaState, volume: Volume) -> list[Copyset]:
    """The copysets that must apply each fence of the volume (R12), in order of id."""
    if is_fenced_by_reach(state):
        return reached_copysets(state, volume)
    return list(state.copysets_of(state.pools[volume.pool_id]))


def resize_needs_fence(state: MetaState, volume: Volume, size_bytes: int) -> bool:
    """Whether the new size may reach a copyset that lacks a fence which others have."""
    return (
        volume.fence_seq > 0
        and is_fenced_by_reach(state)
        and region_count(replace(volume, size_bytes=size_bytes)) > region_count(volume)
    )


def newly_reached(state: MetaState, volume: Volume, size_bytes: int) -> list[Copyset]:
    """The copysets that the volume reaches at this size, and not at its present one."""
    pool = state.pools[volume.pool_id]
    indexes = reached_indexes(pool, replace(volume, size_bytes=size_bytes))
    added = indexes - reached_indexes(pool, volume)
    return [state.copysets[pool.pool_id << 32 | index] for index in sorted(added)]


def reach_of_deletion(state: MetaState, volume: Volume) -> tuple[int, ...]:
    """The value of `Deletion.reached` for this volume."""
    if not is_fenced_by_reach(state) or region_count(volume) > _DELETION_INDEXES_MAX:
        return ()
    return tuple(sorted(reached_indexes(state.pools[volume.pool_id], volume)))


@lru_cache(maxsize=16)
def _all_indexes(count: int) -> frozenset[int]:
    return frozenset(range(count))


@lru_cache(maxsize=128)
def _hashed_indexes(placement_id: int, regions: int, count: int) -> frozenset[int]:
    indexes: set[int] = set()
    for region in range(regions):
        indexes.add(copyset_index(placement_id, region, count))
        if len(indexes) == count:
            break
    return frozenset(indexes)


def deletion_of(state: MetaState, volume: Volume) -> Deletion:
    """The copies of cancelled moves go first, or a restore could take one for the volume (R27)."""
    copies = (data_id(volume.volume_id, n + 1) for n in range(volume.moves, volume.moves_tried))
    after = tuple(filter(state.deletions.__contains__, copies))
    reached = reach_of_deletion(state, volume)
    return Deletion(volume.data_id, volume.pool_id, volume.name, reached, after)


def remove_volume(state: MetaState, volume: Volume) -> None:
    """Deletes a volume or a snapshot, and records the copysets that must confirm it."""
    state.drop_volume(volume)
    # R12: the id is never used again and the copysets get a fence at infinity; remembered until
    # all have it.
    state.put_deletion(deletion_of(state, volume))
    state.next_version()
