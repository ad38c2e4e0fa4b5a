"""Samples where the requests of each copyset come from, for the scheduler's choice of leaders.

The samples are soft state: a new leader of the metaservers begins without any, and moves no leader
for locality until it has two. Must not decide anything. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable

from curve_py.proto.activity_pb2 import ByCopyset, IoCounters, VolumeIo
from metaserver.domain import mirrors
from metaserver.domain.health_view import StoreState
from metaserver.domain.locality import attachment_at, distance
from metaserver.domain.ports import UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.attachments.records import Attachment, AttachMode
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Copyset, Locality
from metaserver.features.replicas.scheduler.locality import NO_DEMAND, Demand, Sample
from metaserver.service.health import Health
from metaserver.service.passes import every, in_slices
from metaserver.service.replicator import Replicator

SETTLING_SAMPLES = 5  # between two hand-overs of a copyset
LAPSE_SAMPLES = 60  # in which a pin was of no use
_NEAR_READ_WEIGHT = 0.05  # of a read that a follower could serve; other requests weigh 1
# A clear gain reaches each of these.
_MARGIN_SHARE = 0.2  # of the copyset's requests
_MARGIN_PER_SECOND = 2.0
_MARGIN_DEVIATIONS = 3.0  # of a count of random arrivals

_ROWS_OF_CLUSTER = 200_000
_ROWS_OF_STORE_MAX = 4096
_CALLS_AT_ONCE = 8
_SLACK_SECONDS = 60.0  # for which a store goes on counting if the next call is late


class DemandSampler:
    """One per process; `run` is a duty of the leader. Any thread may read a `demand`."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        take_counters: Callable[[Chunkserver, ByCopyset], Awaitable[IoCounters]],
        interval_seconds: float,
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._take_counters = take_counters
        self._interval_seconds = interval_seconds
        self._forget()

    def _forget(self) -> None:
        self.demand = NO_DEMAND
        self._sampled: frozenset[bytes] = frozenset()
        self._leaders: dict[int, bytes] = {}  # the preferred ones of the copysets in `latest`
        self._settling: dict[int, int] = {}  # samples left, by copyset
        self._useless: dict[int, int] = {}  # samples so far, by pinned copyset

    async def run(self) -> None:
        try:
            await every(self._interval_seconds, self.sample)
        finally:
            self._forget()

    async def sample(self) -> None:
        if all(pool.locality is Locality.OFF for pool in self._replicator.state.pools.values()):
            self._forget()
            return
        by_store = await self._take_all()
        latest = {i: sample for samples in by_store.values() for i, sample in samples.items()}
        sampled = frozenset(by_store)
        await self._age(latest, sampled)
        lapsed = frozenset(i for i, count in self._useless.items() if count >= LAPSE_SAMPLES)
        self.demand = Demand(
            latest, self.demand.latest, sampled & self._sampled, frozenset(self._settling), lapsed
        )
        self._sampled = sampled

    async def _take_all(self) -> dict[bytes, dict[int, Sample]]:
        stores = self._replicator.state.chunkservers.values()
        up = [each for each in stores if self._health.state_of(each.store_id) is StoreState.UP]
        request = ByCopyset(
            counting_ms=int(1000 * (self._interval_seconds + _SLACK_SECONDS)),
            rows_max=min(_ROWS_OF_CLUSTER // max(len(up), 1), _ROWS_OF_STORE_MAX),
        )
        by_store: dict[bytes, dict[int, Sample]] = {}
        waiting = iter(up)

        async def take() -> None:
            for store in waiting:
                with contextlib.suppress(UnreachableError):
                    counters = await self._take_counters(store, request)
                    if counters.duration_ns:
                        by_store[store.store_id] = await self._weigh(store.store_id, counters)

        await asyncio.gather(*(take() for _ in range(_CALLS_AT_ONCE)))
        return by_store

    async def _weigh(self, store_id: bytes, counters: IoCounters) -> dict[int, Sample]:
        """Only a leader's counts matter, because a follower's reads do not depend on the leader."""
        rows: dict[int, list[VolumeIo]] = defaultdict(list)
        for row in counters.volumes:
            rows[row.copyset_id].append(row)
        samples = {}
        async for copyset_id in in_slices(rows):
            state, leader = self._replicator.state, self._health.leader_of(copyset_id)
            if (copyset := state.copysets.get(copyset_id)) and leader and leader[1] == store_id:
                sample = _sample_of(state, copyset, rows[copyset_id], counters.duration_ns / 1e9)
                if max(sample.costs.values()) - min(sample.costs.values()) >= sample.margin:
                    samples[copyset_id] = sample
        return samples

    async def _age(self, latest: dict[int, Sample], sampled: frozenset[bytes]) -> None:
        """Counts the samples since each hand-over, and since each pin was last of use."""
        self._settling = {i: left - 1 for i, left in self._settling.items() if left > 1}
        leaders, useless = {}, {}
        async for copyset in in_slices(self._replicator.state.copysets.values()):
            copyset_id, leader = copyset.copyset_id, copyset.preferred_leader
            if sample := latest.get(copyset_id):
                leaders[copyset_id] = leader
            if not copyset.pinned:
                continue
            if self._leaders.get(copyset_id, leader) != leader:
                self._settling[copyset_id] = SETTLING_SAMPLES - 1
            if not (sample and sample.worth(leader)):
                useless[copyset_id] = self._useless.get(copyset_id, 0)
                if leader in sampled:
                    useless[copyset_id] += 1
        self._leaders, self._useless = leaders, useless


def _sample_of(
    state: MetaState, copyset: Copyset, rows: Iterable[VolumeIo], seconds: float
) -> Sample:
    """Requests of unknown origin favour no replica, and raise the margin."""
    pool = state.pools[copyset.copyset_id >> 32]
    stores = [state.chunkservers[store_id] for store_id in copyset.replicas]
    costs, total = dict.fromkeys(copyset.replicas, 0.0), 0.0
    for row in rows:
        attachment = attachment_at(state.stored_as(row.volume_id), row.epoch)
        if attachment is None:
            total += row.reads + row.writes
        elif not _is_background(state, attachment):
            weight = row.writes + row.reads * (_NEAR_READ_WEIGHT if _reads_near(attachment) else 1)
            total += weight
            for store in stores:
                costs[store.store_id] += weight / seconds * distance(pool, attachment, store)
    margin = max(_MARGIN_SHARE * total, _MARGIN_DEVIATIONS * math.sqrt(total)) / seconds
    return Sample(costs, max(margin, _MARGIN_PER_SECOND))


def _reads_near(attachment: Attachment) -> bool:
    return attachment.mode is AttachMode.EXCLUSIVE and not attachment.was_joined


def _is_background(state: MetaState, attachment: Attachment) -> bool:
    """A backup, a load or a mirror must not draw a leader away from an application."""
    return mirrors.is_worker(attachment.holder) or any(state.transfers.held_by(attachment.holder))
