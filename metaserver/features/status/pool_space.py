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
from metaserver.domain.tables import Tables
from metaserver.features.pools.records import Copyset
from metaserver.service.health import Heard


@dataclass(frozen=True, slots=True)
class PoolSpace:
    """Bytes are those of one replica, except for `headroom_bytes`."""

    capacity_bytes: int
    used_bytes: int
    fill_ratio: float  # of its fullest store
    overcommit_ratio: float  # above 1, its stores cannot hold all volumes fully written
    stores_full: int
    copysets_full: int  # no majority of their replicas has free space
    headroom_bytes: int  # on the store that has the least


def space_by_pool(
    tables: Tables, heard: Heard, volume_bytes: Mapping[int, int]
) -> dict[int, PoolSpace]:
    """By pool id. `volume_bytes` is the sum of the sizes of the volumes, also by pool id.

    A store that is down counts with its last report. One that is gone or has failed has no usage.
    """
    copysets: dict[int, list[Copyset]] = {pool_id: [] for pool_id in tables.pools}
    for copyset_id, copyset in tables.copysets.items():
        copysets[copyset_id >> 32].append(copyset)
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
    spaces = {}
    for pool_id, stores in replica_counts.items():
        servers = (tables.chunkservers[store_id] for store_id in stores)
        capacity_bytes = sum(server.capacity_bytes for server in servers if not server.is_removed)
        reported = [usages[store_id] for store_id in stores if store_id in usages]
        promised = sum(promised_bytes[store_id] for store_id in stores)
        spaces[pool_id] = PoolSpace(
            capacity_bytes=capacity_bytes // tables.pools[pool_id].replica_count,
            used_bytes=sum(_used_bytes(heard, copyset) for copyset in copysets[pool_id]),
            fill_ratio=max(map(_fill_ratio, reported), default=0.0),
            overcommit_ratio=promised / capacity_bytes if capacity_bytes else 0.0,
            stores_full=len(full & stores.keys()),
            copysets_full=sum(refuses_writes(each, full) for each in copysets[pool_id]),
            headroom_bytes=min((usage.headroom_bytes for usage in reported), default=0),
        )
    return spaces


def _used_bytes(heard: Heard, copyset: Copyset) -> int:
    reports = (heard.report_of(store_id, copyset.copyset_id) for store_id in copyset.replicas)
    return max((report.used_bytes for report in reports if report is not None), default=0)


def _fill_ratio(usage: StoreUsage) -> float:
    if not usage.capacity_bytes:
        return 0.0
    return min(1.0, (usage.used_bytes + usage.reserved_bytes) / usage.capacity_bytes)


def refuses_writes(copyset: Copyset, full: set[bytes]) -> bool:
    """Whether the `full` stores leave it no majority with free space."""
    return 2 * len(full.intersection(copyset.replicas)) >= len(copyset.replicas)
