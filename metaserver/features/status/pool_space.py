"""How full and how overcommitted each pool is.

A pool owns no space: it shares its stores with every other pool that has replicas there. The
ratios here therefore describe the stores of a pool, with what all pools have put on them.
Pure; it reads copies that no longer change, so it may run off the loop.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from curve_py.proto.common_pb2 import StoreUsage
from curve_py.rules.space import refuses_writes, unusable_by_store, usable_bytes
from metaserver.domain.health_view import StoreState
from metaserver.domain.tables import Tables
from metaserver.domain.ties import as_returned
from metaserver.features.pools.records import Copyset
from metaserver.features.pools.space import filling_of
from metaserver.service.health import Heard


@dataclass(frozen=True, slots=True)
class PoolSpace:
    """Bytes are those of one replica, except for `headroom_bytes`."""

    capacity_bytes: int
    used_bytes: int
    free_bytes: int
    disk_free_bytes: int
    fill_ratio: float  # of its fullest store
    overcommit_ratio: float  # above 1, its stores cannot hold all volumes fully written
    stores_full: int
    copysets_full: int  # their leader or a majority of their replicas has no free space
    headroom_bytes: int  # on the store that has the least


def space_by_pool(
    tables: Tables,
    heard: Heard,
    volume_bytes: Mapping[int, int],
    provisionable: Mapping[int, int | None] | None = None,
) -> dict[int, PoolSpace]:
    """By pool id. `volume_bytes` is the sum of the sizes of the volumes, and `provisionable`
    is what the limits still admit, both also by pool id.

    A store that is down counts with its last report. One that is gone or has failed has no usage.
    """
    copysets: dict[int, list[Copyset]] = {pool_id: [] for pool_id in tables.pools}
    for copyset in as_returned(tables, tables.copysets.values()):
        copysets[copyset.copyset_id >> 32].append(copyset)
    replica_counts = {
        pool_id: Counter(store_id for copyset in own for store_id in copyset.replicas)
        for pool_id, own in copysets.items()
    }
    promised_bytes: Counter[bytes] = Counter()
    for pool_id, counts in replica_counts.items():
        for store_id, count in counts.items():
            share = volume_bytes.get(pool_id, 0) * count // tables.pools[pool_id].copyset_count
            promised_bytes[store_id] += share
    usages = {
        store_id: heartbeat.report.usage
        for store_id, heartbeat in heard.heartbeats.items()
        if not heard.state_of(store_id).is_lost
    }
    full = {store_id for store_id, usage in usages.items() if usage.full}
    refusing = Counter(copyset_id >> 32 for copyset_id in full_copysets(tables, heard))
    unusable = unusable_bytes(tables)
    spaces = {}
    for pool_id, stores in replica_counts.items():
        servers = (tables.chunkservers[store_id] for store_id in stores)
        sizes = [(server, server.capacity_bytes) for server in servers if not server.is_removed]
        pool = tables.pools[pool_id]
        capacity_bytes = usable_bytes(sizes, pool.failure_domain, pool.replica_count)
        shared_bytes = sum(size - unusable.get(server.store_id, 0) for server, size in sizes)
        reported = [usages[store_id] for store_id in stores if store_id in usages]
        promised = sum(promised_bytes[store_id] for store_id in stores)
        limits = volume_bytes.get(pool_id, 0), (provisionable or {}).get(pool_id)
        filling = filling_of(pool, copysets[pool_id], tables.chunkservers, heard, *limits)
        spaces[pool_id] = PoolSpace(
            capacity_bytes=capacity_bytes,
            used_bytes=filling.used_bytes,
            free_bytes=filling.free_bytes,
            disk_free_bytes=filling.disk_free_bytes,
            fill_ratio=max(map(_fill_ratio, reported), default=0.0),
            overcommit_ratio=max(
                promised / shared_bytes, volume_bytes.get(pool_id, 0) / capacity_bytes
            )
            if capacity_bytes and shared_bytes
            else 0.0,
            stores_full=len(full & stores.keys()),
            copysets_full=refusing[pool_id],
            headroom_bytes=min((usage.headroom_bytes for usage in reported), default=0),
        )
    return spaces


def _fill_ratio(usage: StoreUsage) -> float:
    if not usage.capacity_bytes:
        return 0.0
    return min(1.0, (usage.used_bytes + usage.reserved_bytes) / usage.capacity_bytes)


def full_copysets(tables: Tables, heard: Heard) -> set[int]:
    """The copysets that refuse writes which need new space."""
    up = {store_id for store_id in tables.chunkservers if heard.state_of(store_id) is StoreState.UP}
    full = {i for i, each in heard.heartbeats.items() if i in up and each.report.usage.full}
    leaders = {c: heard.leader_of(c) for store_id in full for c in tables.held[store_id]}
    return {
        copyset_id
        for copyset_id, known in leaders.items()
        if refuses_writes(
            tables.copysets[copyset_id].replicas, known[1] if known else b"", up, full
        )
    }


def unusable_bytes(tables: Tables) -> dict[bytes, int]:
    """By store: the capacity that the failure domains let no pool use."""
    found: dict[bytes, int] = {}
    for pool in tables.pools.values():
        sizes = [(disk, disk.capacity_bytes) for disk in tables.disks_for(pool)]
        for i, size in unusable_by_store(sizes, pool.failure_domain, pool.replica_count).items():
            found[i] = min(size, found.get(i, size))
    return found
