"""Declares a Prometheus metric once, for its collector and for docs/reference/metrics.md.

Each module with metrics lists them in a tuple METRICS, which tools/gen-docs reads. Any thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric

Kind = Literal["counter", "gauge", "histogram"]


@dataclass(frozen=True, slots=True)
class MetricSpec:
    name: str  # Prometheus appends _total to the name of a counter
    kind: Kind
    help: str
    labels: tuple[str, ...] = ()

    def family(self, samples: Iterable[tuple[Sequence[str], float]]) -> Metric:
        """A counter or gauge with these samples: label values and a number each."""
        assert self.kind != "histogram"
        family_type = CounterMetricFamily if self.kind == "counter" else GaugeMetricFamily
        family = family_type(self.name, self.help, labels=self.labels)
        for labels, value in samples:
            family.add_metric(labels, float(value))
        return family

    def single(self, value: float) -> Metric:
        """A counter or gauge without labels."""
        return self.family([((), value)])


def declare(
    prefix: str, kind: Kind, labels: tuple[str, ...] = (), /, **helps: str
) -> dict[str, MetricSpec]:
    """Metrics named PREFIX_KEY, by key."""
    return {key: MetricSpec(f"{prefix}_{key}", kind, text, labels) for key, text in helps.items()}
