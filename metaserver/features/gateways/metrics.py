"""The metrics of gateways and their exports. Only the leader has them, once the gateways have had
time to find it. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.service.metric_spec import MetricSpec, declare
from metaserver.features.gateways.heartbeats import GatewayHeartbeats
from metaserver.service.replicator import Replicator

_UP = MetricSpec(
    "curve_gateway_up", "gauge", "1 while the registered gateway is up, otherwise 0.", ("gateway",)
)
_EXPORT = declare(
    "curve_export",
    "gauge",
    ("volume",),
    serving="1 while a gateway serves the I/O of the export, otherwise 0.",
    paths="Gateways of the export.",
    paths_up="Gateways of the export that are up.",
    connected_hosts="NVMe hosts that are connected to a gateway of the export.",
) | declare(
    "curve_export",
    "counter",
    ("volume",),
    failovers="Times that another gateway of the export has become active.",
)
METRICS = (_UP, *_EXPORT.values())


class GatewayMetrics(Collector):
    def __init__(self, replicator: Replicator, heartbeats: GatewayHeartbeats) -> None:
        self._replicator = replicator
        self._heartbeats = heartbeats

    def collect(self) -> Iterator[Metric]:
        state, heartbeats = self._replicator.state, self._heartbeats
        if not self._replicator.is_serving:
            return
        if state.gateways and not heartbeats.has_listened_enough():
            return
        up = set(heartbeats.up())
        exports: dict[str, dict[str, int]] = {}
        for export in state.exports.values():
            volume = state.volumes[export.volume_id]
            exports[volume.name] = {
                "serving": not heartbeats.problem_of(export, volume),
                "paths": len(export.paths),
                "paths_up": len(up.intersection(export.gateways)),
                "connected_hosts": len(heartbeats.connected_hosts(export)),
                "failovers": export.failovers,
            }
        yield _UP.family(([name], name in up) for name in state.gateways)
        for key, spec in _EXPORT.items():
            yield spec.family(([name], values[key]) for name, values in exports.items())
