"""The used and the free space of a pool, from what the leader has heard.

The pool's message and the metrics both take their figures from here, and all other programs from
that message. Pure; any thread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from curve_py.rules.space import free_bytes, kept_bytes, storable_bytes, within_limits
from metaserver.domain.health_view import StoreState
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.records import Copyset, Pool
from metaserver.service.health import Heard


@dataclass(frozen=True, slots=True)
class Filling:
    """Bytes of one replica."""

    used_bytes: int
    disk_free_bytes: int
    free_bytes: int  # also within the pool's limits
    is_known: bool  # false while a new leader waits for the first report of one of its stores


def filling_of(
    pool: Pool,
    copysets: Iterable[Copyset],
    chunkservers: Mapping[bytes, Chunkserver],
    heard: Heard,
    provisioned_bytes: int,
    provisionable_bytes: int | None,
) -> Filling:
    """The pool's data is counted where it belongs, so a rebuild, a drain or a new replica count
    lowers the free space when it begins. A store that is down counts with its last report.
    """
    held: Counter[bytes] = Counter()
    used_bytes = 0
    for copyset in copysets:
        largest = 0
        for store_id in copyset.replicas:
            report = heard.report_of(store_id, copyset.copyset_id)
            size = report.used_bytes if report else 0
            held[store_id] += size
            largest = max(largest, size)
        used_bytes += largest
    rooms = []
    for store_id, disk in chunkservers.items():
        if disk.life is not ChunkserverLife.IN_SERVICE or not pool.settings.accepts(disk):
            continue
        heartbeat = heard.heartbeats.get(store_id)
        if heartbeat and not heard.state_of(store_id).is_lost:
            rooms.append((disk, free_bytes(heartbeat.report.usage) + held[store_id]))
    # A pool with few copysets cannot use more stores than it has replicas.
    rooms.sort(key=lambda room: room[0].store_id not in held)
    del rooms[pool.copyset_count * pool.replica_count :]
    members = [chunkservers[store_id] for store_id in held]
    fits_bytes = storable_bytes(rooms, members, pool.failure_domain, pool.replica_count)
    disk_free_bytes = max(0, fits_bytes - used_bytes)
    return Filling(
        used_bytes,
        disk_free_bytes,
        within_limits(disk_free_bytes, used_bytes, provisioned_bytes, provisionable_bytes),
        is_known=all(heard.state_of(store_id) is not StoreState.UNKNOWN for store_id in held),
    )


def raw_cost(pool: Pool, disks: Iterable[Chunkserver], heard: Heard) -> float | None:
    """The bytes of disk that one byte of data takes: its replicas, and their shares of the stores'
    reserves, headroom and WALs. None until one of the stores has reported.
    """
    heartbeats = (heard.heartbeats.get(disk.store_id) for disk in disks)
    usages = [each.report.usage for each in heartbeats if each]
    raw_bytes = sum(usage.capacity_bytes + usage.wal_capacity_bytes for usage in usages)
    data_bytes = sum(usage.capacity_bytes - kept_bytes(usage) for usage in usages)
    return round(pool.replica_count * raw_bytes / data_bytes, 2) if data_bytes > 0 else None
