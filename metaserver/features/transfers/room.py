"""How much a load may write into its pool, so that the pool's other volumes can still be written.

The figures come from the stores' last heartbeats. A pool without any has no limit. Thread: the
asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from curve_py.errors import NoSpaceError
from curve_py.proto.common_pb2 import StoreUsage
from curve_py.rules.space import kept_bytes
from curve_py.sizes import format_size
from metaserver.domain.health_view import StoreState
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Pool
from metaserver.service.health import Health

LOAD_FILL_PERCENT_MAX = 95  # of what ordinary writes get of a store


class Fill(NamedTuple):
    fraction: float  # of the fullest store, from 0 to 1
    is_full: bool  # a store refuses writes that need new space, which it may do before it reaches 1


def _reports(state: MetaState, health: Health, pool: Pool) -> Iterator[StoreUsage]:
    """Of each store that is up. One that is down takes no writes."""
    stores = {store for copyset in state.copysets_of(pool) for store in copyset.replicas}
    live = health.live()
    up = (store for store in stores if live.state_of(store) is StoreState.UP)
    return (heartbeat.report.usage for heartbeat in filter(None, map(health.heartbeat, up)))


def _usages(reports: Iterable[StoreUsage]) -> Iterator[tuple[int, int]]:
    """The taken and the usable bytes of each store."""
    for usage in reports:
        if usage.capacity_bytes:
            taken_bytes = usage.used_bytes + usage.reserved_bytes
            yield taken_bytes, usage.capacity_bytes - kept_bytes(usage)


def _rooms(state: MetaState, health: Health, pool: Pool) -> list[int]:
    usages = _usages(_reports(state, health, pool))
    return [max(0, usable * LOAD_FILL_PERCENT_MAX // 100 - taken) for taken, usable in usages]


def fill_of(state: MetaState, health: Health, pool_id: int) -> Fill:
    reports = list(_reports(state, health, state.pools[pool_id]))
    fractions = (min(1.0, taken / max(1, usable)) for taken, usable in _usages(reports))
    return Fill(max(fractions, default=0.0), any(usage.full for usage in reports))


def room_bytes(state: MetaState, health: Health, pool: Pool) -> int | None:
    """Of the fullest store, which all of the next writes may reach."""
    return min(_rooms(state, health, pool), default=None)


def check_fits(
    state: MetaState, health: Health, pool: Pool, data_bytes: int, moved_name: str = ""
) -> None:
    """For a load, or for the move of this volume. Raises NoSpaceError only if no distribution over
    the stores would do.
    """
    rooms = _rooms(state, health, pool)
    silent_count = len(state.disks_for(pool)) - len(rooms)
    free_bytes = (sum(rooms) + max(0, silent_count) * max(rooms, default=0)) // pool.replica_count
    if rooms and data_bytes > free_bytes:
        source, task = (f"'{moved_name}'", "move") if moved_name else ("The source", "load")
        raise NoSpaceError(
            f"{source} has {format_size(data_bytes)} of data, which do not fit into the "
            f"{format_size(free_bytes)} that pool '{pool.name}' has free for a {task}.",
            "Free space, add chunkservers, or choose another pool."
            + " `curve backup restore --output` writes a file instead." * (not moved_name),
        )
