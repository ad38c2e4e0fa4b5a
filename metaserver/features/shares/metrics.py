"""The metrics of shares. Only the leader exports them, once the share servers have had time to find
it. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.service.metric_spec import MetricSpec, declare
from metaserver.features.shares.heartbeats import ShareHeartbeats
from metaserver.service.replicator import Replicator

_SERVERS_UP = MetricSpec("curve_share_servers_up", "gauge", "Share servers that can take a share.")
_SHARE = declare(
    "curve_share",
    "gauge",
    ("share",),
    serving="1 while the share is being served, otherwise 0.",
    clients="Nodes to which the share, or a directory of it, is published.",
    directories="Directories of the share that are claims.",
    used_bytes="Space in use in the share's file system; absent while it is not being served.",
    capacity_bytes="Size of the share's file system; absent while it is not being served.",
) | declare(
    "curve_share",
    "counter",
    ("share",),
    takeovers="Times that the share has moved to another server.",
)
METRICS = (_SERVERS_UP, *_SHARE.values())


class ShareMetrics(Collector):
    def __init__(self, replicator: Replicator, heartbeats: ShareHeartbeats) -> None:
        self._replicator = replicator
        self._heartbeats = heartbeats

    def collect(self) -> Iterator[Metric]:
        state, heartbeats = self._replicator.state, self._heartbeats
        if not self._replicator.is_serving or not heartbeats.has_listened_enough():
            return
        shares: dict[str, dict[str, int]] = {}
        for share in state.shares.values():
            volume = state.volumes[share.volume_id]
            values = shares[volume.name] = {
                "serving": not heartbeats.problem_of(share, volume),
                "clients": len({client.node_id for client in share.clients}),
                "directories": len(share.directories),
                "takeovers": share.takeovers,
            }
            report = heartbeats.report_of(share.volume_id, share.server)
            if report is not None and report.total_bytes:
                values |= {"used_bytes": report.used_bytes, "capacity_bytes": report.total_bytes}
        yield _SERVERS_UP.single(len(heartbeats.available_servers()))
        for key, spec in _SHARE.items():
            yield spec.family(([name], each[key]) for name, each in shares.items() if key in each)
