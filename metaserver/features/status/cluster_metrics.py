"""The metrics of the whole cluster: copysets, chunkservers, pools, recovery and scrub findings.

Only the leader receives heartbeats, so only the leader exports them. A new leader exports nothing
until the chunkservers have had time to find it, because until then every copyset looks leaderless.
Invariant: the number of series depends only on the pools, and on the hosts in maintenance.
Thread: the asyncio loop; the pass over the copysets runs in a worker thread, on shallow copies.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict
from typing import NamedTuple

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.base import clock
from curve_py.parsing.addresses import split_address
from curve_py.proto.meta_pb2 import ScrubFindings
from curve_py.rules.memory_budget import tightest_budgets
from curve_py.service.metric_spec import MetricSpec, declare
from metaserver.domain.health_view import StoreState
from metaserver.domain.placement import find_sharing
from metaserver.domain.quotas import provisionable_bytes
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.domain.ties import with_one_copy
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.records import FailureDomain, Pool
from metaserver.features.replicas.duties import shortest_rest
from metaserver.features.replicas.journal import Journal, Progress
from metaserver.features.status.copyset_condition import count_by_pool, count_planned
from metaserver.features.status.pool_space import space_by_pool
from metaserver.service.health import OWN_SILENCE_SECONDS, Health, Heard
from metaserver.service.replicator import Replicator

_CHUNKSERVERS = MetricSpec(
    "curve_cluster_chunkservers",
    "gauge",
    "Chunkservers by state: `up`, `down`, `gone` or `failed`. Removed ones are not counted.",
    ("state",),
)
_DRAINING = MetricSpec(
    "curve_cluster_chunkservers_draining", "gauge", "Chunkservers that are being drained."
)
_RESTING = MetricSpec(
    "curve_cluster_chunkservers_in_maintenance",
    "gauge",
    "Those of `curve_cluster_chunkservers` that are in maintenance.",
    ("state",),
)
_RESTING_HOSTS = MetricSpec(
    "curve_cluster_host_in_maintenance",
    "gauge",
    "1 for the name and for the address of each host whose chunkservers are all in maintenance.",
    ("host",),
)
_UNFIT = MetricSpec(
    "curve_cluster_chunkservers_unfit",
    "gauge",
    "Chunkservers that avoid leading: the findings `disk_slow` and `link_bad`.",
)
_STALL = MetricSpec(
    "curve_cluster_longest_stall_seconds",
    "gauge",
    "The longest wait of a request that a client reports: the findings `io_slow` and `io_hangs`.",
)
_MEMORY_LOW = MetricSpec(
    "curve_cluster_chunkservers_memory_low",
    "gauge",
    "Chunkservers that will soon need more memory than they can get: the finding `memory_low`.",
)
_FINDINGS = MetricSpec(
    "curve_cluster_scrub_findings",
    "gauge",
    "Corruption found: `damaged_sectors`, `repairs_failed`, `damaged_pages` or `chunks_differ`. "
    "The store's next scrub or restart clears it.",
    ("kind",),
)
_POOL = declare(
    "curve_pool",
    "gauge",
    ("pool",),
    copysets="Copysets of the pool.",
    copysets_degraded="Copysets with a replica that is down, corrupt or catching up, or without "
    "a leader.",
    copysets_in_maintenance="Degraded copysets that have a leader, and lack only replicas that "
    "are in maintenance.",
    copysets_at_risk="Degraded copysets that one more failure would stop, or that have stopped.",
    copysets_with_one_copy="Copysets in which one of two replicas has gone on alone.",
    one_copy_seconds="For how long the earliest of those has had one copy, or 0.",
    copysets_without_leader="Copysets without a leader. Their I/O waits.",
    copysets_sharing_server="Copysets with two replicas on one server.",
    copysets_sharing_zone="Copysets with two replicas in one zone, if the pool is spread by zone.",
    copysets_full="Copysets that refuse writes to new blocks, because their leader or a "
    "majority of their replicas is full.",
    stores_full="Stores of the pool that refuse writes to new blocks.",
    volumes="Volumes in the pool.",
    volume_bytes="Sum of the sizes of the pool's volumes.",
    used_bytes="Space that one replica of the pool's data takes.",
    free_bytes="Data that users can still write.",
    disk_free_bytes="The same without the pool's limits.",
    capacity_bytes="Data that fits on the pool's stores, with its replicas in different failure "
    "domains. Pools on the same stores share it.",
    fill_ratio="Used and reserved share of the pool's fullest store, from 0 to 1.",
    overcommit_ratio="Space that all pools' volumes could take on the pool's stores, divided by "
    "their usable capacity.",
    headroom_bytes="Space left for emptying a full pool, on the pool's store that has the least.",
)
_RECOVERY = declare(
    "curve_recovery",
    "gauge",
    moves_running="Replicas that are being rebuilt or moved.",
    moves_queued="Replicas that wait to be rebuilt or moved.",
    left_bytes="Bytes that running and queued moves still have to copy.",
    bytes_per_second="Copy rate of moves in the last 30 seconds.",
)
METRICS = (
    *(_CHUNKSERVERS, _RESTING, _RESTING_HOSTS, _DRAINING, _UNFIT, _MEMORY_LOW, _FINDINGS),
    *_POOL.values(),
    *_RECOVERY.values(),
    _STALL,
)


class PoolVolumes(NamedTuple):
    volume_count: int
    size_bytes: int
    provisionable_bytes: int | None


class ClusterMetrics(Collector):
    """`while_leading` is a duty of the leader, and `refresh` is called before each scrape."""

    def __init__(self, replicator: Replicator, health: Health, journal: Journal) -> None:
        self._replicator = replicator
        self._health = health
        self._journal = journal
        self._leadership: object | None = None  # another object each time that this node leads
        self._metrics: list[Metric] = []
        self._fresh_until = 0.0  # monotonic seconds
        self._refreshing = asyncio.Lock()

    async def while_leading(self) -> None:
        """Must start after the duty that empties `health` of an earlier leadership's heartbeats."""
        self._leadership = object()
        try:
            await asyncio.Event().wait()
        finally:
            self._leadership, self._metrics, self._fresh_until = None, [], 0.0

    async def refresh(self) -> None:
        """The port has no authentication, so scrapes in quick succession share one pass."""
        async with self._refreshing:
            leadership, began = self._leadership, clock.monotonic()
            if leadership is None or began < self._fresh_until:
                return
            state = self._replicator.state
            tables, heard = Tables.of(state), self._health.heard()
            if not _has_listened_enough(tables, heard):
                return
            volumes, progress = volumes_by_pool(state), self._journal.progress()
            metrics = await asyncio.to_thread(list, measure(tables, heard, volumes, progress))
            waits = (each.stall.waited_ms for _, each in self._health.stalls.current())
            metrics.append(_STALL.single(max(waits, default=0) / 1000))
            if self._leadership is leadership:
                now = clock.monotonic()
                self._metrics = metrics
                self._fresh_until = now + shortest_rest(now - began, waiting=False)

    @property
    def is_served(self) -> bool:
        """Whether this node leads, and has listened long enough to speak for the cluster."""
        return self._replicator.is_serving and bool(self._metrics)

    def collect(self) -> Iterator[Metric]:
        if self.is_served:
            yield from self._metrics


def _has_listened_enough(tables: Tables, heard: Heard) -> bool:
    return heard.now - heard.since > OWN_SILENCE_SECONDS or all(
        server.is_removed or store_id in heard.heartbeats
        for store_id, server in tables.chunkservers.items()
    )


def volumes_by_pool(state: MetaState) -> dict[int, PoolVolumes]:
    return {
        i: PoolVolumes(
            state.volume_count(i), state.provisioned_bytes[i], provisionable_bytes(state, pool)
        )
        for i, pool in state.pools.items()
    }


def measure(
    tables: Tables, heard: Heard, volumes: Mapping[int, PoolVolumes], progress: Progress
) -> Iterator[Metric]:
    """The metrics but that of stalls. Pure; it looks at each copyset."""
    servers = [server for server in tables.chunkservers.values() if not server.is_removed]
    resting = [server for server in servers if server.maintenance_until_ms]
    for spec, counted in ((_CHUNKSERVERS, servers), (_RESTING, resting)):
        states = Counter(heard.state_of(server.store_id) for server in counted)
        yield spec.family(
            ([each.value], states[each]) for each in StoreState if each is not StoreState.UNKNOWN
        )
    hosts = _hosts(resting) - _hosts(each for each in servers if not each.maintenance_until_ms)
    yield _RESTING_HOSTS.family(([host], 1) for host in sorted(hosts))
    yield _UNFIT.single(
        sum(
            heartbeat.report.HasField("unfitness") and heard.state_of(store_id) is StoreState.UP
            for store_id, heartbeat in heard.heartbeats.items()
        )
    )
    yield _DRAINING.single(sum(server.life is ChunkserverLife.DRAINING for server in servers))
    memories = {
        server.store_id: (server.capacity_bytes, heartbeat.report.memory)
        for server in servers
        if (heartbeat := heard.heartbeats.get(server.store_id))
        and heard.state_of(server.store_id) is StoreState.UP
    }
    yield _MEMORY_LOW.single(sum(budget.is_low for budget in tightest_budgets(memories).values()))
    findings = [
        heartbeat.scrub_findings
        for server in servers
        if (heartbeat := heard.heartbeats.get(server.store_id)) and heartbeat.scrub_findings
    ]
    yield _FINDINGS.family(
        ([kind], sum(getattr(found, kind) for found in findings))
        for kind in ScrubFindings.DESCRIPTOR.fields_by_name
    )
    pools = dict(_pool_values(tables, heard, volumes))
    for key, spec in _POOL.items():
        yield spec.family(([name], values[key]) for name, values in pools.items())
    yield _RECOVERY["moves_running"].single(progress.running)
    yield _RECOVERY["moves_queued"].single(progress.queued)
    yield _RECOVERY["left_bytes"].single(progress.left_bytes)
    yield _RECOVERY["bytes_per_second"].single(progress.bytes_per_second)


def _hosts(servers: Iterable[Chunkserver]) -> set[str]:
    return {name for each in servers for name in (each.server, split_address(each.data_address)[0])}


def _pool_values(
    tables: Tables, heard: Heard, volumes: Mapping[int, PoolVolumes]
) -> Iterator[tuple[str, dict[str, float]]]:
    """The name of each pool, and its values by the keys of _POOL."""
    volume_bytes = {pool_id: each.size_bytes for pool_id, each in volumes.items()}
    provisionable = {pool_id: each.provisionable_bytes for pool_id, each in volumes.items()}
    conditions = count_by_pool(tables, heard)
    planned = count_planned(tables, heard)
    spaces = space_by_pool(tables, heard, volume_bytes, provisionable)
    alone: dict[int, list[int]] = {pool_id: [] for pool_id in tables.pools}
    for each in with_one_copy(tables):
        alone[each.copyset_id >> 32].append(clock.now_ms() - each.alone_since_ms)
    for pool_id, pool in tables.pools.items():
        counts = conditions[pool_id]
        is_by_zone = pool.failure_domain is FailureDomain.ZONE
        values = asdict(spaces[pool_id]) | {
            "copysets": counts.total,
            "copysets_degraded": counts.degraded,
            "copysets_in_maintenance": planned[pool_id],
            "copysets_at_risk": counts.at_risk,
            "copysets_with_one_copy": len(alone[pool_id]),
            "one_copy_seconds": max([0, *alone[pool_id]]) / 1000,
            "copysets_without_leader": counts.without_leader,
            "copysets_sharing_server": _sharing(tables, pool, FailureDomain.SERVER),
            "copysets_sharing_zone": is_by_zone and _sharing(tables, pool, FailureDomain.ZONE),
            "volumes": volumes[pool_id].volume_count,
            "volume_bytes": volume_bytes[pool_id],
        }
        yield pool.name, values


def _sharing(tables: Tables, pool: Pool, level: FailureDomain) -> int:
    copysets = (tables.copysets[pool.pool_id << 32 | index] for index in range(pool.copyset_count))
    return find_sharing(copysets, tables.chunkservers, level).copyset_count
