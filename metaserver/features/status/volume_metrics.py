"""The metrics of each volume: its used space, its newest backup, its protection and its limits.

A pass asks the stores about every volume, so scrapes get the finished text of the last pass. Passes
run only while the leader is scraped, and less often the more volumes and stores there are.
Snapshots, hidden volumes and the trash have no series. Thread: the asyncio loop; a worker thread
writes the text.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from prometheus_client import generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.base.supervisor import wait_for
from curve_py.base.types import CONDITION_VOLUMES_MAX
from curve_py.errors import NotLeaderError
from curve_py.proto.meta_pb2 import GetVolumeConditionsRequest
from curve_py.records.qos import QosLimits
from curve_py.service.metric_spec import MetricSpec
from metaserver.domain.io_limits import effective_limits
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.mirrors.sightings import Sightings
from metaserver.features.policies.protection import Protection
from metaserver.features.status.condition_rpc import ConditionCalls
from metaserver.features.transfers.workers import Workers
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

VOLUMES_MAX = 20_000
REST_SECONDS_MIN = 30.0
REST_SECONDS_MAX = 600.0
_LOOKUPS_PER_SECOND = 500  # on average; each is one volume on one store
_SCRAPE_WAIT_SECONDS = 1.0
_UNSCRAPED_SECONDS = 300.0  # after which the text is dropped

_USED = MetricSpec(
    "curve_volume_used_bytes",
    "gauge",
    "Space of one replica, with its snapshots.",
    ("pool", "volume"),
)
_BACKUP = MetricSpec(
    "curve_volume_last_backup_timestamp_seconds",
    "gauge",
    "Time of its newest backup's data, unless that backup is damaged.",
    ("pool", "volume"),
)
_PROTECTION = MetricSpec(
    "curve_volume_protection",
    "gauge",
    "1 for the volume's state in `curve protection`.",
    ("pool", "volume", "state"),
)
_ONE_COPY = MetricSpec(
    "curve_volume_one_copy_timestamp_seconds",
    "gauge",
    "Since when a part of it has had one current copy of two. Otherwise the series is absent.",
    ("pool", "volume"),
)
_IOPS_LIMIT = MetricSpec(
    "curve_volume_iops_limit",
    "gauge",
    "The IOPS limit that applies, if any, to the direction `read`, `write` or `both`.",
    ("pool", "volume", "direction"),
)
_BANDWIDTH_LIMIT = MetricSpec(
    "curve_volume_bandwidth_limit_bytes",
    "gauge",
    "The same for the bytes per second.",
    ("pool", "volume", "direction"),
)
_DIRECTIONS = {"both": "", "read": "read_", "write": "write_"}  # prefixes in QosLimits
_OMITTED = MetricSpec(
    "curve_cluster_volumes_omitted",
    "gauge",
    f"Volumes beyond the first {VOLUMES_MAX:,}, which lack these metrics.",
)
METRICS = (_USED, _BACKUP, _PROTECTION, _ONE_COPY, _IOPS_LIMIT, _BANDWIDTH_LIMIT, _OMITTED)

_Row = tuple[int, str, str, str, int]  # id, pool, name, state, and the backup's time in ms


class VolumeMetrics:
    """`while_leading` is a duty of the leader, and each scrape calls `page`."""

    def __init__(
        self,
        replicator: Replicator,
        conditions: ConditionCalls,
        workers: Workers,
        sightings: Sightings,
        notes: BackupNotes,
    ) -> None:
        self._replicator = replicator
        self._conditions = conditions
        self._workers = workers
        self._sightings = sightings
        self._notes = notes
        self._text = b""
        self._scraped = asyncio.Event()  # since the last pass
        self._fresh = asyncio.Event()  # no pass is due

    async def page(self) -> bytes:
        """In the text format of Prometheus. Waits briefly for a pass that is due."""
        self._scraped.set()
        await wait_for(self._fresh, _SCRAPE_WAIT_SECONDS)
        return self._text if self._replicator.is_serving else b""

    async def while_leading(self) -> None:
        try:
            await repeat(self._one_pass)
        finally:
            self._text = b""
            self._scraped.clear()
            self._fresh.clear()

    async def _one_pass(self) -> Pace:
        self._fresh.clear()
        await wait_for(self._scraped, _UNSCRAPED_SECONDS)
        if not self._scraped.is_set():
            self._text = b""
            await self._scraped.wait()
        try:
            self._text = await self._measure()
        except NotLeaderError:
            raise
        except Exception:  # a restart of the duty would repeat this work much sooner
            self._text = b""
            _log.exception("the metrics of the volumes could not be measured")
        self._scraped.clear()
        self._fresh.set()
        state = self._replicator.state
        rest_seconds = state.plain_volume_count * len(state.chunkservers) / _LOOKUPS_PER_SECOND
        return Pace(min(max(REST_SECONDS_MIN, rest_seconds), REST_SECONDS_MAX))

    async def _measure(self) -> bytes:
        ids = self._replicator.state.plain_ids[:VOLUMES_MAX]
        omitted_count = self._replicator.state.plain_volume_count - len(ids)
        used: dict[int, int] = {}
        alone: dict[int, int] = {}
        for first in range(0, len(ids), CONDITION_VOLUMES_MAX):
            some = ids[first : first + CONDITION_VOLUMES_MAX]
            request = GetVolumeConditionsRequest(volume_ids=some)
            answer = await self._conditions.GetVolumeConditions(request, None)
            used |= {e.volume_id: e.used_bytes for e in answer.volumes if e.HasField("used_bytes")}
            alone |= {e.volume_id: e.one_copy_since_ms for e in answer.volumes}
        state = self._replicator.state
        judge = Protection(state, self._workers, self._sightings, self._notes.damaged())
        # The judging yields to renames, and Prometheus refuses a series that appears twice.
        rows: dict[str, _Row] = {}
        limits: dict[int, QosLimits] = {}
        async for volume, word, ms in judge.of_each(ids):
            pool = state.pools[volume.pool_id].name
            rows[volume.name] = (volume.volume_id, pool, volume.name, word, ms)
            limits[volume.volume_id] = effective_limits(state, volume)
        families = _Families(list(rows.values()), used, alone, limits, omitted_count)
        return await asyncio.to_thread(generate_latest, families)


@dataclass(frozen=True)
class _Families(Collector):
    _rows: Sequence[_Row]
    _used: Mapping[int, int]
    _alone_since_ms: Mapping[int, int]
    _limits: Mapping[int, QosLimits]
    _omitted_count: int

    def collect(self) -> Iterator[Metric]:
        rows, used = self._rows, self._used
        yield _USED.family(((pool, name), used[i]) for i, pool, name, _, _ in rows if i in used)
        yield _BACKUP.family(((pool, name), ms / 1000) for _, pool, name, _, ms in rows if ms)
        yield _PROTECTION.family(((pool, name, state), 1) for _, pool, name, state, _ in rows)
        since = ((pool, name, self._alone_since_ms.get(i)) for i, pool, name, _, _ in rows)
        yield _ONE_COPY.family(((pool, name), ms / 1000) for pool, name, ms in since if ms)
        for spec, field in ((_IOPS_LIMIT, "iops"), (_BANDWIDTH_LIMIT, "bandwidth")):
            yield spec.family(
                ((pool, name, direction), limit)
                for i, pool, name, _, _ in rows
                for direction, prefix in _DIRECTIONS.items()
                if (limit := getattr(self._limits[i], prefix + field))
            )
        yield _OMITTED.single(self._omitted_count)
