"""The metaserver's numbers for Prometheus, read when asked for. Thread: the asyncio loop."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from prometheus_client import (
    CONTENT_TYPE_LATEST,
    CollectorRegistry,
    PlatformCollector,
    ProcessCollector,
    generate_latest,
)
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector
from starlette.requests import Request
from starlette.responses import Response

from curve_py.service.http import Health, HttpPort
from curve_py.service.metric_spec import declare
from metaserver.domain.ports import RaftNode
from metaserver.entrypoints.rest.on_demand import OnDemandApi
from metaserver.features.status.cluster_metrics import ClusterMetrics
from metaserver.features.status.volume_metrics import VolumeMetrics
from metaserver.service.replicator import Replicator

_GAUGES = declare(
    "curve_metaserver",
    "gauge",
    serving="1 while this metaserver serves as the leader.",
    term="Current Raft term.",
    commit_index="Index of the last committed log entry.",
    applied_index="Index of the last applied log entry.",
    snapshot_index="Log index of the latest snapshot.",
    wal_bytes="Bytes of the WAL in use.",
    voters="Metaservers that vote, as far as this one knows.",
    learners="Metaservers that are catching up and do not vote yet.",
    volumes="Volumes in the cluster.",
    volume_bytes="Sum of the sizes of all volumes.",
    snapshots="Snapshots of volumes in the cluster.",
    snapshots_damaged="Snapshots of which a forced reconfiguration has lost a part.",
    clones="Volumes that were cloned and are not flattened.",
    schedules_failing="Volumes with a snapshot schedule whose last run failed.",
    attachments="Attachments of all volumes.",
    deletions_pending="Deleted volumes whose data has not been removed everywhere yet.",
    fences_pending="Volumes whose latest fence has not reached every copyset yet.",
    moves="Replicas that are moving to another chunkserver.",
    chunkservers="Registered chunkservers.",
)
METRICS = tuple(_GAUGES.values())


class _Metaserver(Collector):
    def __init__(self, replicator: Replicator, node: RaftNode) -> None:
        self._replicator = replicator
        self._node = node

    def collect(self) -> Iterator[Metric]:
        view = self._node.status()
        state = self._replicator.state
        values = {
            "serving": self._replicator.is_serving,
            "term": view.term,
            "commit_index": view.commit_index,
            "applied_index": self._replicator.applied_index,
            "snapshot_index": self._replicator.snapshot_index,
            "wal_bytes": view.wal_bytes,
            "voters": len(view.voters),
            "learners": len(view.learners),
            "volumes": state.plain_volume_count,
            "volume_bytes": state.volume_bytes,
            "snapshots": len(state.snapshots.listed_ids),
            "snapshots_damaged": len(state.snapshots.damaged),
            "clones": state.snapshots.clone_count,
            "schedules_failing": len(state.snapshots.failing),
            "attachments": state.attachment_count,
            "deletions_pending": len(state.deletions),
            "fences_pending": len(state.unfenced_volumes()),
            "moves": len(state.moves),
            "chunkservers": len(state.chunkservers),
        }
        for key, value in values.items():
            yield _GAUGES[key].single(value)


def make_registry(
    replicator: Replicator, node: RaftNode, cluster: ClusterMetrics
) -> CollectorRegistry:
    registry = CollectorRegistry()
    registry.register(_Metaserver(replicator, node))
    registry.register(cluster)
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
    return registry


class MetaserverHttpPort(HttpPort):
    """Refreshes the cluster's metrics before each scrape, because a collector cannot await.

    `api` answers every path other than the metrics and the probes.
    """

    def __init__(
        self,
        registry: CollectorRegistry,
        cluster: ClusterMetrics,
        volumes: VolumeMetrics,
        api: OnDemandApi,
        health: Callable[[], Health],
    ) -> None:
        super().__init__(registry, health)
        self._cluster = cluster
        self._volumes = volumes
        self._api = api
        self.app.router.default = api

    async def close(self) -> None:
        await super().close()
        await self._api.close()

    async def _metrics(self, request: Request) -> Response:
        await self._cluster.refresh()
        volumes = await self._volumes.page() if self._cluster.is_served else b""
        return Response(generate_latest(self._registry) + volumes, media_type=CONTENT_TYPE_LATEST)
