"""What a store can take, what failure domains let a pool use, and when a copyset refuses writes.

The scheduler, health, the metrics and the CSI driver share these definitions. Pure; any thread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from collections.abc import Set as AbstractSet
from typing import Protocol

from curve_py.base.types import BLOCK_BYTES
from curve_py.proto.common_pb2 import StoreUsage

# No version of a store reports its reserve (R8), so these repeat native/chunkstore/open.cc.
_RESERVE_PERCENT = 2
_RESERVE_BYTES_MIN = 136 * BLOCK_BYTES
_WRITE_BYTES_MAX = 1 << 20  # a store is full once it cannot take the largest write
_LEVELS = ("zone", "server", "chunkserver")

Domain = tuple[str, ...]


class Located(Protocol):
    """A chunkserver's record or message."""

    @property
    def store_id(self) -> bytes: ...
    @property
    def zone(self) -> str: ...
    @property
    def server(self) -> str: ...
    @property
    def shared_disk(self) -> str: ...


def kept_bytes(usage: StoreUsage) -> int:
    """The part of a store's capacity that ordinary writes never get: its reserve and headroom."""
    capacity = usage.capacity_bytes
    reserve = max(capacity * _RESERVE_PERCENT // 100, min(_RESERVE_BYTES_MIN, capacity // 16))
    return reserve + usage.headroom_bytes + min(_WRITE_BYTES_MAX, capacity // 64)


def free_bytes(usage: StoreUsage) -> int:
    """How much more a store takes before it is full."""
    taken_bytes = usage.used_bytes + usage.reserved_bytes + kept_bytes(usage)
    return 0 if usage.full else max(0, usage.capacity_bytes - taken_bytes)


def refuses_writes(
    members: Collection[bytes], leader: bytes, up: AbstractSet[bytes], full: AbstractSet[bytes]
) -> bool:
    """Whether a copyset has a majority that is up, but its leader or a majority lacks space."""
    present = [store_id for store_id in members if store_id in up]
    with_space = sum(store_id not in full for store_id in present)
    minority = len(members) // 2
    return len(present) > minority and (leader in full or with_space <= minority)


def domain_at(store: Located, level: str) -> Domain:
    """A server's name counts within its zone, and a disk's within its server. Chunkservers that
    share a disk are one domain.
    """
    if level == "zone":
        return (store.zone,)
    if level == "server":
        return (store.zone, store.server)
    return (store.zone, store.server, store.shared_disk or store.store_id.hex())


def usable_bytes(sizes: Collection[tuple[Located, int]], level: str, replica_count: int) -> int:
    """How much data fits with all its replicas on stores of these sizes.

    A failure domain takes at most one replica of each copyset, however large it is. The limit of
    overcommitment depends on the result, so logged commands must go on getting the same (R16).
    """
    falling = sorted(_domains(sizes, level, replica_count)[1].values(), reverse=True)
    if len(falling) < replica_count:
        return sum(falling) // replica_count
    # If each of the largest domains holds a whole replica, the others must hold the rest.
    return min(sum(falling[whole:]) // (replica_count - whole) for whole in range(replica_count))


def storable_bytes(
    rooms: Collection[tuple[Located, int]],
    members: Collection[Located],
    level: str,
    replica_count: int,
) -> int:
    """How much data a pool can hold in these rooms. `members` have its replicas now.

    Without a spare domain, the replica of a lost domain stays missing and takes no room.
    """
    stores = [*rooms, *((store, 0) for store in members)]
    level = _domains(stores, level, replica_count)[0]
    count = min(replica_count, len({domain_at(store, level) for store, _ in rooms}))
    return usable_bytes(rooms, level, count) if count else 0


def within_limits(
    disk_free_bytes: int, used_bytes: int, provisioned_bytes: int, provisionable_bytes: int | None
) -> int:
    """The free space of a pool whose limits admit `provisionable_bytes` more of volumes.

    Users can fill those volumes and the rest of the present ones. `used_bytes` includes snapshots
    and the trash, which no limit counts, so with those the result is too low rather than too high.
    """
    if provisionable_bytes is None:
        return disk_free_bytes
    return min(disk_free_bytes, provisionable_bytes + max(0, provisioned_bytes - used_bytes))


def unusable_by_store(
    sizes: Collection[tuple[Located, int]], level: str, replica_count: int
) -> dict[bytes, int]:
    """The part of each store's size that stays empty, because its domain is too large."""
    level, domains = _domains(sizes, level, replica_count)
    data_bytes = usable_bytes(sizes, level, replica_count)
    if len(domains) < replica_count:
        return {store.store_id: 0 for store, _ in sizes}
    totals = ((store, size, domains[domain_at(store, level)]) for store, size in sizes)
    return {
        store.store_id: size * max(0, total - data_bytes) // (total or 1)
        for store, size, total in totals
    }


def _domains(
    sizes: Collection[tuple[Located, int]], level: str, replica_count: int
) -> tuple[str, Counter[Domain]]:
    """Their level and sizes. If domains are too few, a narrower level counts."""
    for each in _LEVELS[_LEVELS.index(level or "chunkserver") :]:
        domains: Counter[Domain] = Counter()
        for store, size in sizes:
            domains[domain_at(store, each)] += size
        if len(domains) >= replica_count:
            break
    return each, domains
