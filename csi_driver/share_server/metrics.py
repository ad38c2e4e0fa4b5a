"""The share server's own metrics; the metaservers export those of each share.

Thread: the asyncio loop.
"""

from __future__ import annotations

from prometheus_client import CollectorRegistry, Counter, Gauge

from curve_py.service.metric_spec import declare

_GAUGES = declare(
    "curve_share_server",
    "gauge",
    shares="Shares that are assigned to this server, or that it has not released yet.",
    shares_serving="Shares whose Ganesha runs on this server.",
    heartbeat_age_seconds="Time since the metaservers last answered a heartbeat.",
    last_start_seconds="How long the latest start of a share took, until Ganesha answered.",
)
_COUNTERS = declare(
    "curve_share_server",
    "counter",
    starts="Times that Ganesha was started for a share and answered.",
    faults="Times that a share could not be started, or was stopped because of a fault.",
)
METRICS = (*_GAUGES.values(), *_COUNTERS.values())


class ServerMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        def gauge(key: str) -> Gauge:
            return Gauge(_GAUGES[key].name, _GAUGES[key].help, registry=registry)

        def counter(key: str) -> Counter:
            return Counter(_COUNTERS[key].name, _COUNTERS[key].help, registry=registry)

        self.shares = gauge("shares")
        self.shares_serving = gauge("shares_serving")
        self.heartbeat_age_seconds = gauge("heartbeat_age_seconds")
        self.last_start_seconds = gauge("last_start_seconds")
        self.starts = counter("starts")
        self.faults = counter("faults")
