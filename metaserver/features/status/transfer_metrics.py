"""The metrics of backups and loads. Only the leader has them. Thread: the asyncio loop."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import product

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.base import clock
from curve_py.service.metric_spec import MetricSpec
from metaserver.features.backups.commands.backups import overdue
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.status.cluster_metrics import ClusterMetrics
from metaserver.features.transfers.records import TransferKind
from metaserver.features.transfers.workers import Workers
from metaserver.service.replicator import Replicator

_STATES = ("queued", "running", "waiting", "failed")
_KINDS = tuple(kind for kind in TransferKind if kind is not TransferKind.MIRROR)
_TRANSFERS = MetricSpec(
    "curve_cluster_transfers",
    "gauge",
    "Unfinished transfers, by kind (`backup`, `load`, `move`, `flatten`, `metadata`) and state "
    "(`queued`, `running`, `waiting`, `failed`).",
    ("kind", "state"),
)
_OVERDUE = MetricSpec(
    "curve_cluster_backups_overdue",
    "gauge",
    "Schedules that have finished no backup for two intervals.",
)
_DAMAGED = MetricSpec(
    "curve_cluster_backups_damaged", "gauge", "Backups that are known to be damaged."
)
METRICS = (_TRANSFERS, _DAMAGED, _OVERDUE)


class TransferMetrics(Collector):
    def __init__(
        self, replicator: Replicator, workers: Workers, notes: BackupNotes, cluster: ClusterMetrics
    ) -> None:
        self._replicator = replicator
        self._workers = workers
        self._notes = notes
        self._cluster = cluster

    def collect(self) -> Iterator[Metric]:
        if not self._cluster.is_served:
            return
        state = self._replicator.state
        counts = Counter((t.kind, self._workers.view(t)[0]) for t in state.transfers.open.values())
        yield _TRANSFERS.family((list(key), counts[key]) for key in product(_KINDS, _STATES))
        yield _DAMAGED.family([([], len(self._notes.shown()))])
        yield _OVERDUE.family([([], sum(1 for _ in overdue(state, clock.now_ms())))])
