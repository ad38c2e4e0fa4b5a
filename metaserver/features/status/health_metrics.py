"""The duty that evaluates the cluster's health, and exports its findings for the alerts.

Invariant: the metrics come from a recent evaluation of the present leadership, or are absent. Their
absence on a leader raises an alert of its own. Thread: the asyncio loop.
"""

from __future__ import annotations

import logging
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterator

from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.base import clock
from curve_py.errors import NotLeaderError
from curve_py.rules.health.findings import HealthReport, Severity
from curve_py.service.metric_spec import MetricSpec
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

EVALUATION_SECONDS = 15.0
STALE_SECONDS = 60.0
SUBJECTS_MAX = 50

_STATUS = MetricSpec(
    "curve_health_status",
    "gauge",
    "The verdict of `curve health`: 0 for OK, 1 for WARN, 2 for ERROR. It is absent after "
    f"{STALE_SECONDS:g} s without an evaluation.",
)
_FINDING = MetricSpec(
    "curve_health_finding",
    "gauge",
    "The present findings of `curve health`; a notice has the severity `OK`. Beyond "
    f"{SUBJECTS_MAX} subjects of one code, the rest is counted without a subject.",
    ("code", "severity", "subject"),
)
METRICS = (_STATUS, _FINDING)


class HealthMetrics(Collector):
    def __init__(
        self, replicator: Replicator, evaluate: Callable[[], Awaitable[HealthReport]]
    ) -> None:
        self._replicator = replicator
        self._evaluate = evaluate
        self._metrics: list[Metric] = []
        self._evaluated_at = 0.0  # monotonic seconds

    async def while_leading(self) -> None:
        try:
            await repeat(self._one_pass)
        finally:
            self._metrics = []

    async def _one_pass(self) -> Pace:
        try:
            self._metrics = measure(await self._evaluate())
            self._evaluated_at = clock.monotonic()
        except NotLeaderError:
            raise
        except Exception:  # a restart of the duty would repeat this work much sooner
            _log.exception("the health of the cluster could not be evaluated")
        return Pace(EVALUATION_SECONDS)

    def collect(self) -> Iterator[Metric]:
        if self._replicator.is_serving and clock.monotonic() - self._evaluated_at < STALE_SECONDS:
            yield from self._metrics


def measure(report: HealthReport) -> list[Metric]:
    counts: Counter[tuple[str, str, str]] = Counter()
    named: defaultdict[str, set[str]] = defaultdict(set)
    for each in (*report.findings, *report.notices):
        subjects = named[each.code]
        if len(subjects) < SUBJECTS_MAX:
            subjects.add(each.subject)
        counts[
            each.code, each.severity.value, each.subject if each.subject in subjects else ""
        ] += 1
    return [_STATUS.single(list(Severity).index(report.health)), _FINDING.family(counts.items())]
