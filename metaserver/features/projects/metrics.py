"""The metrics of projects, and of the quotas of projects and pools.

A scrape gets the figures of the last pass. The stores count I/O only while the leader is scraped.
A cluster without projects and quotas has no series here. Thread: the asyncio loop.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.base import clock
from curve_py.service.metric_spec import MetricSpec, declare
from metaserver.features.projects.usage import REST_SECONDS_MIN, UsageMeter, uses_of
from metaserver.service.passes import every, in_slices
from metaserver.service.replicator import Replicator

_UNSCRAPED_SECONDS = 300.0

_USE = declare(
    "curve_project",
    "gauge",
    ("project", "pool"),
    volumes="Volumes of the project.",
    provisioned_bytes="Sum of their sizes.",
    used_bytes="Space of one replica, with snapshots and trash.",
    read_iops="Reads per second.",
    write_iops="Writes per second.",
    read_bytes_per_second="Read bandwidth.",
    write_bytes_per_second="Write bandwidth.",
)
_QUOTAS = {
    "quota_bytes": "Quota of the volumes' sizes, if set.",
    "used_quota_bytes": "Quota of used space, if set.",
    "volume_quota": "Quota of volumes, if set.",
}
_OF_PROJECT = declare("curve_project", "gauge", ("project",), **_QUOTAS)
_OF_POOL = declare("curve_pool", "gauge", ("pool",), **_QUOTAS)
METRICS = (*_USE.values(), *_OF_PROJECT.values(), *_OF_POOL.values())


class QuotaMetrics(Collector):
    """`while_leading` is a duty of the leader."""

    def __init__(self, replicator: Replicator, usage: UsageMeter) -> None:
        self._replicator = replicator
        self._usage = usage
        self._metrics: list[Metric] = []
        self._scraped_at = -math.inf

    def collect(self) -> Iterator[Metric]:
        if self._replicator.is_serving:
            self._scraped_at = clock.monotonic()
            yield from self._metrics

    async def while_leading(self) -> None:
        try:
            await every(REST_SECONDS_MIN, self._measure)
        finally:
            self._metrics = []

    async def _measure(self) -> None:
        state = self._replicator.state
        is_scraped = clock.monotonic() < self._scraped_at + _UNSCRAPED_SECONDS
        io = await self._usage.read_io() if state.projects and is_scraped else {}
        count = self._usage.last
        samples: dict[MetricSpec, list[tuple[Sequence[str], float]]] = defaultdict(list)
        async for project in in_slices(state.projects.values()):
            for use in uses_of(state, project, count, io):
                for name, spec in _USE.items():
                    if name != "used_bytes" or use.HasField("used_bytes"):
                        value = getattr(use, "volume_count" if name == "volumes" else name)
                        samples[spec].append(((project.name, use.pool_name), value))
        for specs, tenants in ((_OF_PROJECT, state.projects), (_OF_POOL, state.pools)):
            for tenant in tenants.values():
                for name, spec in specs.items():
                    if limit := getattr(tenant.settings, name):
                        samples[spec].append(((tenant.name,), limit))
        self._metrics = [spec.family(each) for spec, each in samples.items()]
