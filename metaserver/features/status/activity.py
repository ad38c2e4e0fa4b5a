"""Measures the I/O of volumes and stores, for `curve top` and the dashboard.

The chunkservers count only while they are asked, so a cluster that no one watches does no work for
this. All callers share one reading per interval. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import TypeVar

from curve_py.base import clock
from curve_py.proto import activity_pb2 as pb
from metaserver.domain.health_view import StoreState
from metaserver.domain.locality import attachment_at, distance, least_distance
from metaserver.domain.ports import UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Locality
from metaserver.service.acting_key import acting_key, is_visible
from metaserver.service.health import Health
from metaserver.service.passes import in_slices
from metaserver.service.replicator import Replicator

Key = TypeVar("Key")
Sums = defaultdict[str, float]  # by field of VolumeIo, and "near" and "far" requests; per second

_INTERVAL_SECONDS = 0.9
_INTERVAL_SECONDS_MAX = 10.0  # a store counts for 15 s after each call
_SECONDS_PER_STORE = 0.005  # a large cluster is read less often
_FIRST_SECONDS = 0.3
_CALLS_AT_ONCE = 64
_FIELDS = ("reads", "writes", "read_bytes", "written_bytes", "read_ns", "write_ns")


class ActivityMeter:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        take_counters: Callable[[Chunkserver], Awaitable[pb.IoCounters]],
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._take_counters = take_counters
        self._reading = asyncio.Lock()
        self._calls = asyncio.Semaphore(_CALLS_AT_ONCE)
        self._last = pb.Activity()  # with all busy volumes, and without their names
        self._ranks: dict[int, int] = {}  # the position of each volume in it
        self._counters: Mapping[bytes, pb.IoCounters] = {}  # of the last reading
        self._of_scope: dict[str, pb.Activity] = {}  # its parts, for the keys that have asked
        self._fresh_until = 0.0

    async def get(self, volume_ids: Collection[int], limit: int) -> pb.Activity:
        self._replicator.require_leader()
        async with self._reading:
            if clock.monotonic() >= self._fresh_until:
                await self._read()
            key = acting_key.get()
            sums = await self._sums_of(key.scope) if key and key.scope else self._last
        last, state = self._last, self._replicator.state
        data_ids = (state.volumes[i].data_id for i in volume_ids if i in state.volumes)
        ranks = sorted(self._ranks[i] for i in data_ids if i in self._ranks)
        measured = [last.volumes[rank] for rank in ranks] if volume_ids else last.volumes
        volumes = list(islice(_with_names(state, measured), limit))
        return pb.Activity(at_ms=last.at_ms, total=sums.total, volumes=volumes, stores=sums.stores)

    async def of_all(self) -> Sequence[pb.VolumeActivity]:
        """The busy records by their data ids, whatever the acting key may see."""
        await self.get((), 0)
        return self._last.volumes

    async def load_of(self, volume_id: int) -> float:
        """The mean number of its requests that are in the stores."""
        rates = (each.rates for each in (await self.get([volume_id], 1)).volumes)
        waits = (r.read_iops * r.read_latency_us + r.write_iops * r.write_latency_us for r in rates)
        return sum(waits) / 1e6

    async def _read(self) -> None:
        counters = await self._take_all()
        if counters and not any(each.duration_ns for each in counters.values()):
            await asyncio.sleep(_FIRST_SECONDS)  # they have only now begun to count
            counters = await self._take_all()
        self._last = await self._summarize(counters)
        self._counters, self._of_scope = counters, {}
        self._ranks = {each.volume_id: rank for rank, each in enumerate(self._last.volumes)}
        pause = max(_INTERVAL_SECONDS, _SECONDS_PER_STORE * len(counters))
        self._fresh_until = clock.monotonic() + min(pause, _INTERVAL_SECONDS_MAX)

    async def _sums_of(self, scope: str) -> pb.Activity:
        """The last reading without the I/O of others. The acting key is limited to `scope`."""
        state = self._replicator.state

        def is_own(row: pb.VolumeIo) -> bool:
            volume = state.stored_as(row.volume_id)
            return volume is not None and is_visible(state, volume.volume_id)

        if scope not in self._of_scope:
            own = {
                store_id: pb.IoCounters(
                    duration_ns=each.duration_ns,
                    volumes=[row for row in each.volumes if is_own(row)],
                )
                async for store_id, each in in_slices(self._counters.items())
            }
            self._of_scope[scope] = await self._summarize(own)
        return self._of_scope[scope]

    async def _summarize(self, counters: Mapping[bytes, pb.IoCounters]) -> pb.Activity:
        state = self._replicator.state
        near = {
            store_id: [_is_near(state, store_id, row) for row in counters[store_id].volumes]
            async for store_id in in_slices(counters)
        }
        return await asyncio.to_thread(summarize, counters, near)

    async def _take_all(self) -> dict[bytes, pb.IoCounters]:
        counters: dict[bytes, pb.IoCounters] = {}

        async def take(store: Chunkserver) -> None:
            with contextlib.suppress(UnreachableError):
                async with self._calls:
                    counters[store.store_id] = await self._take_counters(store)

        stores = self._replicator.state.chunkservers.values()
        up = [each for each in stores if self._health.state_of(each.store_id) is StoreState.UP]
        await asyncio.gather(*map(take, up))
        return counters


def _is_near(state: MetaState, store_id: bytes, row: pb.VolumeIo) -> bool | None:
    """None if the pool has no locality, or the attachment has ended."""
    volume = state.stored_as(row.volume_id)
    if volume is None or (pool := state.pools[volume.pool_id]).locality is Locality.OFF:
        return None
    if (attachment := attachment_at(volume, row.epoch)) is None:
        return None
    return distance(pool, attachment, state.chunkservers[store_id]) == least_distance(pool)


def summarize(
    counters: Mapping[bytes, pb.IoCounters], near: Mapping[bytes, Sequence[bool | None]]
) -> pb.Activity:
    """Each store has counted for its own duration. `near` has a value for each row. Any thread."""
    total: Sums = defaultdict(float)
    stores: dict[bytes, Sums] = {
        i: defaultdict(float) for i, c in counters.items() if c.duration_ns
    }
    volumes: dict[int, Sums] = defaultdict(lambda: defaultdict(float))
    for store_id, of_store in stores.items():
        seconds = counters[store_id].duration_ns / 1e9
        for counted, is_near in zip(counters[store_id].volumes, near[store_id], strict=True):
            for sums in (total, of_store, volumes[counted.volume_id]):
                for name in _FIELDS:
                    sums[name] += getattr(counted, name) / seconds
                if is_near is not None:
                    sums["near" if is_near else "far"] += (counted.reads + counted.writes) / seconds
    return pb.Activity(
        at_ms=clock.now_ms(),
        total=_rates(total),
        volumes=[pb.VolumeActivity(volume_id=i, rates=r) for i, r in _busiest_first(volumes)],
        stores=[pb.StoreActivity(store_id=i, rates=r) for i, r in _busiest_first(stores)],
    )


def _busiest_first(sums: Mapping[Key, Sums]) -> list[tuple[Key, pb.IoRates]]:
    keys = sorted(sums, key=lambda key: (-sums[key]["reads"] - sums[key]["writes"], key))
    return [(key, _rates(sums[key])) for key in keys]


def _rates(sums: Sums) -> pb.IoRates:
    judged = sums["near"] + sums["far"]
    return pb.IoRates(
        read_iops=sums["reads"],
        write_iops=sums["writes"],
        read_bytes_per_second=sums["read_bytes"],
        write_bytes_per_second=sums["written_bytes"],
        read_latency_us=sums["read_ns"] / sums["reads"] / 1000 if sums["reads"] else 0,
        write_latency_us=sums["write_ns"] / sums["writes"] / 1000 if sums["writes"] else 0,
        near_percent=100 * (sums["near"] / judged) if judged else None,
    )


def _with_names(
    state: MetaState, measured: Iterable[pb.VolumeActivity]
) -> Iterator[pb.VolumeActivity]:
    """Replaces data ids with volume ids and names, and omits what the acting key must not see."""
    for each in measured:
        volume = state.stored_as(each.volume_id)
        if volume is None or volume.hidden or not volume.owns_name:
            continue
        if is_visible(state, volume.volume_id):
            yield pb.VolumeActivity(volume_id=volume.volume_id, name=volume.name, rates=each.rates)
