"""The chunkserver's numbers for Prometheus, read from the native store when asked for.

Thread: the asyncio loop.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from prometheus_client import CollectorRegistry, PlatformCollector, ProcessCollector
from prometheus_client.core import HistogramMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from chunkserver.memory_gauge import MemoryGauge
from chunkserver.ports import NativeStore
from chunkserver.report import store_report
from chunkserver.scrub_deadline import ScrubDeadline
from curve_py.service.metric_spec import MetricSpec, declare

_PREFIX = "curve_chunkserver"
# The keys are the fields of StoreUsage, which the metaservers get too.
_USAGE = declare(
    _PREFIX,
    "gauge",
    capacity_bytes="Size of the store's data area.",
    used_bytes="Bytes of the data area in use. If the metadata pages run out first, their used "
    "share of the data area.",
    full="1 while the store refuses writes to new blocks.",
    headroom_bytes="What is left of the space that the store keeps for emptying a full pool.",
    wal_capacity_bytes="Size of the WAL.",
    wal_used_bytes="Bytes of the WAL in use.",
)
# The keys are those of "gauges" and "counters" in the native store's status.
_GAUGES = declare(
    _PREFIX,
    "gauge",
    sessions="Open client sessions.",
    blocks_reserved="Blocks set aside for accepted writes that have not been flushed yet.",
    blocks_pending_free="Released blocks that become free with the next checkpoint.",
    pages_free="Free metadata pages.",
    wal_torn_tail="1 if the WAL ended in an incomplete append at the last start, as after a crash.",
    wal_damaged="1 if the last start found corruption in the WAL.",
    pages_lost="Metadata pages that the last start found corrupt.",
    unfit="1 while the store avoids leading, because its disk or its link is worse than others.",
    out_of_service="1 if the store has stopped serving, for example after a failed write.",
    scrub_running="1 while a scrub runs.",
    scrub_finished_seconds="Unix time at which the last complete scrub ended.",
    wal_undrained_bytes="Bytes in the WAL that have not been flushed to the chunk store yet.",
    overlay_blocks="Blocks whose newest data is only in the WAL.",
    fence_bytes="Bytes that fences, tombstones and layers take in a checkpoint.",
    fence_bytes_max="Limit of `fence_bytes`. At the limit the store refuses new volumes.",
    layers="Layers of snapshots and clones in the replicas on this store.",
    layers_to_merge="Layers of deleted snapshots whose space has yet to come back.",
    delta_log_bytes="Size of one copy of the log of the map's changes.",
    checksum_cache_used_bytes="Memory that the cached checksums take.",
    longest_turn_seconds="Processor time of the longest turn of the store's event loop since the "
    "start.",
    load_waits="Requests that wait for data which their volume has not loaded yet.",
)
_COUNTERS = declare(
    _PREFIX,
    "counter",
    reads="Client reads, as a leader or as a near follower.",
    writes="Client writes accepted as a leader.",
    zeroes="Discard and write-zeroes requests accepted as a leader.",
    near_reads="Reads served as a follower, to clients that are nearer to it than to the leader.",
    status_requests="Requests for the allocated or changed sectors of a chunk, served as a leader.",
    read_bytes="Bytes that clients have read.",
    written_bytes="Bytes that clients have written.",
    refused="Client requests answered with an error, or with a redirect or a request to retry.",
    parked="Times that a request had to wait for the leader's lease.",
    waited_for_log="Writes that had to wait for free WAL space.",
    waited_for_turn="Writes that had to wait, because their volume had its share of the queues.",
    merges="Writes of part of a sector, which the leader merged with the rest of the sector.",
    wal_appends="Appends to the WAL. One append holds all writes of a turn of the event loop.",
    poll_seconds="Processor time spent on polling. The rest of the process's time is its load.",
    checkpoints="Checkpoints written.",
    map_written_bytes="Bytes of pages, deltas and roots that checkpoints have written.",
    map_read_bytes="Bytes of pages that reads, checkpoints and scrub have read.",
    checksum_hits="Reads of the chunk store that found their checksums in memory.",
    checksum_misses="Reads of the chunk store that had to fetch their checksums from the disk.",
    background_blocks="Blocks flushed from the WAL to the chunk store.",
    syncs_started="Backfills of replicas on this store that have started.",
    syncs_finished="Backfills of replicas on this store that have finished.",
    sync_bytes="Bytes received by backfill.",
    damaged_reads="Reads from the disk that failed or had a wrong checksum.",
    damaged_sectors="Corrupt sectors found on this store.",
    repaired_sectors="Corrupt sectors repaired from another replica.",
    repairs_failed="Corrupt sectors whose repair was given up.",
    repairs_answered="Repair requests of other replicas that this store answered.",
    repairs_dropped="Repair answers discarded because the sector had been overwritten meanwhile.",
    blocks_restored="Blocks that this store, as a leader, wrote again because replicas differed.",
    layer_moved_bytes="Bytes that this store, as a leader, copied to merge or flatten layers.",
    layer_jobs="Merges and flattenings that this store finished as a leader.",
    handed_over="Copysets that the store has handed over because it was unfit or its disk hung.",
    load_misses="Times that a request needed data which its volume had not loaded yet.",
    scrub_passes="Complete scrubs.",
    scrub_damaged_blocks="Corrupt blocks that scrub found.",
    scrub_damaged_pages="Corrupt pages, roots and segments of the delta log that were found.",
    scrub_chunks_compared="Chunks whose replicas scrub compared.",
    scrub_chunks_differ="Chunks whose replicas differed.",
)
# The keys are fields of StoreMemory.
_MEMORY = declare(
    f"{_PREFIX}_memory",
    "gauge",
    used_bytes="Resident memory of the process, without the pages of files.",
    needed_bytes="Memory that the process needs at its peak, with the store's present data.",
    needed_full_bytes="Memory that the process needs at its peak when the store is full.",
)
_MEMORY_AVAILABLE = MetricSpec(
    f"{_PREFIX}_memory_available_bytes",
    "gauge",
    "Memory that the process uses, plus what is free on its host and within its cgroup's limits. "
    "Other chunkservers there count the same free memory.",
)
_SCRUB_OVERDUE = MetricSpec(
    f"{_PREFIX}_scrub_overdue_seconds",
    "gauge",
    "Time by which scrub has missed its interval, or 0.",
)
_PAGES_MAX = MetricSpec(
    f"{_PREFIX}_pages_max", "gauge", "Metadata pages that the store has space for."
)
_REPLICAS = MetricSpec(
    f"{_PREFIX}_replicas", "gauge", "Replicas on this store by their role.", ("role",)
)
_LATENCY = MetricSpec(
    f"{_PREFIX}_latency_seconds",
    "histogram",
    "Latency by operation. `read` and `write`: from request to answer on the leader. `replicate`: "
    "from a write's place in the log until it is applied. `wal_append`: until an append is "
    "durable.",
    ("operation",),
)
_ACCESS_REFUSALS = MetricSpec(
    f"{_PREFIX}_access_refusals_total",
    "counter",
    "Data connections and requests refused because of their secret, their ticket or a lack of TLS.",
)
METRICS = (
    *_USAGE.values(),
    _REPLICAS,
    _LATENCY,
    _PAGES_MAX,
    *_MEMORY.values(),
    _MEMORY_AVAILABLE,
    *_GAUGES.values(),
    _SCRUB_OVERDUE,
    *_COUNTERS.values(),
    _ACCESS_REFUSALS,
)


@dataclass(eq=False)
class _Store(Collector):
    _native: NativeStore
    _memory: MemoryGauge
    _scrub: ScrubDeadline
    _is_closed: Callable[[], bool]

    def collect(self) -> Iterator[Metric]:
        if self._is_closed():
            yield _GAUGES["out_of_service"].single(1)
            return
        status = self._native.status()
        usage = store_report(status | {"copysets": ()}).usage
        for key, spec in _USAGE.items():
            yield spec.single(getattr(usage, key))
        memory = self._memory.sample(status)
        for key, spec in _MEMORY.items():
            yield spec.single(getattr(memory, key))
        if memory.limits:
            free_bytes = min(limit.free_bytes for limit in memory.limits)
            yield _MEMORY_AVAILABLE.single(memory.used_bytes + free_bytes)
        delay = self._scrub.delay(status)
        yield _SCRUB_OVERDUE.single(delay.overdue_seconds if delay else 0)
        gauges = _GAUGES | {"pages_total": _PAGES_MAX}
        for section, specs in (("gauges", gauges), ("counters", _COUNTERS)):
            for key, value in status.get(section, {}).items():
                yield specs[key].single(value)
        yield _ACCESS_REFUSALS.single(self._native.refusals()["count"])
        roles = Counter(str(copyset.get("role")) for copyset in status.get("copysets", ()))
        yield _REPLICAS.family(([role], count) for role, count in sorted(roles.items()))
        yield from _latency(status.get("latency", {}))


def _latency(latency: dict[str, Any]) -> Iterator[Metric]:
    if not latency:
        return
    family = HistogramMetricFamily(_LATENCY.name, _LATENCY.help, labels=_LATENCY.labels)
    for operation, histogram in sorted(latency.items()):
        total = 0
        buckets = []
        bounds = [*(f"{bound / 1e6:g}" for bound in histogram["buckets_us"]), "+Inf"]
        for bound, count in zip(bounds, histogram["counts"], strict=True):
            total += count
            buckets.append((bound, float(total)))
        family.add_metric([operation], buckets, histogram["sum_us"] / 1e6)
    yield family


def make_registry(
    native: NativeStore,
    memory: MemoryGauge,
    scrub: ScrubDeadline,
    is_closed: Callable[[], bool] = lambda: False,
) -> CollectorRegistry:
    registry = CollectorRegistry()
    registry.register(_Store(native, memory, scrub, is_closed))
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
    return registry
