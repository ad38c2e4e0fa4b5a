"""The I/O metrics of each open volume, which the node agent and an NBD export both serve.

They come from the volume client, so they mean the same for every kind of device. The series of a
volume end when the process closes it. Any thread.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from prometheus_client.metrics_core import Metric

from curve_py.service.metric_spec import MetricSpec, declare

_LABELS = ("volume",)
# Both tables have the keys of the native client's statistics.
_COUNTS = declare(
    "curve_client",
    "counter",
    _LABELS,
    reads="Reads of the volume.",
    writes="Writes to the volume.",
    read_bytes="Bytes read from the volume.",
    written_bytes="Bytes written to the volume.",
    errors="Requests to the volume that failed.",
    throttled="Requests that had to wait for the I/O limits of the volume.",
    near_reads="Reads, in pieces of up to 1 MiB, that a follower has served.",
    retries="Requests that the client sent again.",
    reconnects="Times that the client connected to a chunkserver again.",
    leader_changes="Times that the client turned to another leader of a copyset.",
) | declare("curve_client", "gauge", _LABELS, inflight="Requests in flight.")
_DURATIONS = {
    "read_ns": MetricSpec(
        "curve_client_read_seconds", "counter", "Summed duration of the counted reads.", _LABELS
    ),
    "write_ns": MetricSpec(
        "curve_client_write_seconds", "counter", "Summed duration of the counted writes.", _LABELS
    ),
    "longest_ns": MetricSpec(
        "curve_client_longest_seconds", "gauge", "Duration of the slowest request so far.", _LABELS
    ),
}
METRICS = (*_COUNTS.values(), *_DURATIONS.values())


def volume_metrics(volumes: Mapping[str, Mapping[str, int]]) -> Iterator[Metric]:
    """From the native client's statistics of each volume, by its name."""
    for key, spec in _COUNTS.items():
        yield spec.family(([name], stats[key]) for name, stats in volumes.items())
    for key, spec in _DURATIONS.items():
        yield spec.family(([name], stats[key] / 1e9) for name, stats in volumes.items())
