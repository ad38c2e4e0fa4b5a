"""The metrics of an NBD export process: of its server, and of the client of each volume."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from prometheus_client.metrics_core import Metric

from curve_py.service.metric_spec import declare

_SERVER = declare("curve_nbd", "gauge", connections="Open NBD connections.") | declare(
    "curve_nbd",
    "counter",
    requests="NBD requests.",
    errors="NBD requests that were answered with an error.",
    read_bytes="Bytes that NBD clients have read.",
    written_bytes="Bytes that NBD clients have written.",
)
_CLIENT = declare(
    "curve_client",
    "counter",
    ("volume",),
    reads="Reads of the volume.",
    writes="Writes to the volume.",
    read_bytes="Bytes read from the volume.",
    written_bytes="Bytes written to the volume.",
    retries="Requests that the client sent again.",
    reconnects="Times that the client connected to a chunkserver again.",
    leader_changes="Times that the client turned to another leader of a copyset.",
) | declare(
    "curve_client",
    "gauge",
    ("volume",),
    inflight="Requests in flight.",
    longest_ns="Duration of the slowest request so far, in nanoseconds.",
)
METRICS = (*_SERVER.values(), *_CLIENT.values())


def export_metrics(
    server: Mapping[str, int], volumes: Mapping[str, Mapping[str, int]]
) -> Iterator[Metric]:
    """From the native statistics of the NBD server, and of each volume by its name."""
    for key, spec in _SERVER.items():
        yield spec.single(server[key])
    for key, spec in _CLIENT.items():
        yield spec.family(([name], stats[key]) for name, stats in volumes.items())
