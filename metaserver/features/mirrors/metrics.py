"""The metrics of mirrors. Only the leader has them. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.service.metric_spec import MetricSpec
from metaserver.features.mirrors.sightings import STATES, Sightings
from metaserver.service.replicator import Replicator

_LAG = MetricSpec(
    "curve_mirror_lag_seconds",
    "gauge",
    "The age of the standby's data, or that of the mirror while the standby has none.",
    ("mirror",),
)
_INTERVAL = MetricSpec(
    "curve_mirror_interval_seconds", "gauge", "The time between two rounds.", ("mirror",)
)
_PRIMARY = MetricSpec(
    "curve_mirror_primary", "gauge", "1 if this cluster sends the mirror's rounds.", ("mirror",)
)
_STATE = MetricSpec(
    "curve_mirror_state",
    "gauge",
    "1 for the present one of the states `ok`, `lagging`, `split`, `stopped`, `failing`, "
    "`incomplete` and `unknown`.",
    ("mirror", "state"),
)
METRICS = (_LAG, _INTERVAL, _PRIMARY, _STATE)


class MirrorMetrics(Collector):
    def __init__(self, replicator: Replicator, sightings: Sightings) -> None:
        self._replicator = replicator
        self._sightings = sightings

    def collect(self) -> Iterator[Metric]:
        if not self._replicator.is_serving:
            return
        mirrors, sightings = self._replicator.state.mirrors.values(), self._sightings
        yield _LAG.family(([each.name], sightings.lag_ms(each) / 1000) for each in mirrors)
        yield _INTERVAL.family(([each.name], each.schedule.every_seconds) for each in mirrors)
        yield _PRIMARY.family(([each.name], each.is_sending) for each in mirrors)
        states = {each.name: sightings.verdict(each).state for each in mirrors}
        yield _STATE.family(([name, s], s == states[name]) for name in states for s in STATES)
