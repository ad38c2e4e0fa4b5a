"""The metrics of a process that exports volumes: of its server, and of each volume's client."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from prometheus_client.metrics_core import Metric

from curve_py.service.metric_spec import declare
from curve_py.service.volume_metrics import volume_metrics

_SERVER = declare("curve_nbd", "gauge", connections="Open NBD connections.") | declare(
    "curve_nbd",
    "counter",
    requests="NBD requests.",
    errors="NBD requests that were answered with an error.",
    read_bytes="Bytes that NBD clients have read.",
    written_bytes="Bytes that NBD clients have written.",
)
_TARGET = declare(
    "curve_nvme", "gauge", connections="Open NVMe/TCP connections, one for each queue."
) | declare(
    "curve_nvme",
    "counter",
    commands="NVMe I/O commands.",
    errors="NVMe I/O commands that were answered with an error.",
    read_bytes="Bytes that NVMe hosts have read.",
    written_bytes="Bytes that NVMe hosts have written.",
    refusals="NVMe/TCP connections refused for their NQNs, their key or a limit.",
    digest_errors="NVMe/TCP PDUs that arrived with a wrong header or data digest.",
)
_VHOST_USER = declare(
    "curve_vhost_user", "gauge", connections="1 while a guest is connected over vhost-user."
) | declare(
    "curve_vhost_user",
    "counter",
    errors="Requests of the guest that were answered with an error.",
    resubmitted="Requests that were repeated after a restart of the export.",
    faults="Malformed rings and messages, each of which has stopped the device.",
)
METRICS = (*_SERVER.values(), *_TARGET.values(), *_VHOST_USER.values())


def nbd_metrics(
    server: Mapping[str, int], volumes: Mapping[str, Mapping[str, int]]
) -> Iterator[Metric]:
    """From the native statistics of the NBD server, and of each volume by its name."""
    for key, spec in _SERVER.items():
        yield spec.single(server[key])
    yield from volume_metrics(volumes)


def nvme_metrics(
    target: Mapping[str, int], volumes: Mapping[str, Mapping[str, int]]
) -> Iterator[Metric]:
    """From the native statistics of the NVMe/TCP target, and of each volume by its name."""
    for key, spec in _TARGET.items():
        yield spec.single(target[key])
    yield from volume_metrics(volumes)


def vhost_user_metrics(
    server: Mapping[str, int], volumes: Mapping[str, Mapping[str, int]]
) -> Iterator[Metric]:
    """From the native statistics of the vhost-user server, and of its volume by name."""
    for key, spec in _VHOST_USER.items():
        yield spec.single(server[key])
    yield from volume_metrics(volumes)
