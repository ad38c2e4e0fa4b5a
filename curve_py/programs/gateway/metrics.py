"""The metrics of a gateway: of its target and its attached volumes. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.client.core.native import VolumeNode
from curve_py.programs.exporter.metrics import nvme_metrics
from curve_py.programs.gateway.served_export import ServedExport
from curve_py.service.metric_spec import MetricSpec

_EXPORTS = MetricSpec(
    "curve_gateway_exports",
    "gauge",
    "Exports of this gateway, by its role: `active` or `standby`.",
    ("role",),
)
METRICS = (_EXPORTS,)


class TargetMetrics(Collector):
    def __init__(self, node: VolumeNode, exports: Mapping[int, ServedExport]) -> None:
        self._node = node
        self._exports = exports

    def collect(self) -> Iterator[Metric]:
        exports = self._exports.values()
        volumes = {e.name: self._node.stats(e.handle) for e in exports if e.handle is not None}
        active = len(volumes)
        yield _EXPORTS.family([(["active"], active), (["standby"], len(exports) - active)])
        yield from nvme_metrics(self._node.nvme_stats(), volumes)
