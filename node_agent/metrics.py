"""The agent's numbers for Prometheus, read from the native node when asked for.

Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterator

from prometheus_client import CollectorRegistry, PlatformCollector, ProcessCollector
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from curve_py.proto import agent_pb2 as pb
from curve_py.service.metric_spec import MetricSpec, declare
from curve_py.service.volume_metrics import volume_metrics
from node_agent.devices import Devices

_LABELS = ("volume", "device")
_OF_DEVICE = declare(
    "curve_agent_device",
    "counter",
    _LABELS,
    requests="Requests from the kernel.",
    errors="Requests that were answered with an error.",
    read_bytes="Bytes read from the device.",
    written_bytes="Bytes written to the device.",
    resent="Requests that the kernel sent again after the worker was replaced (FUSE).",
) | declare("curve_agent_device", "gauge", _LABELS, inflight="Requests in flight.")
_BY_STATE = MetricSpec(
    "curve_agent_devices",
    "gauge",
    "Devices by state: `starting`, `serving` or `lost`. All I/O of a lost device fails.",
    ("state",),
)
METRICS = (_BY_STATE, *_OF_DEVICE.values())


class _Devices(Collector):
    def __init__(self, devices: Devices) -> None:
        self._devices = devices

    def collect(self) -> Iterator[Metric]:
        states = dict.fromkeys(pb.DeviceState.values(), 0)
        exported = []
        volumes = {}
        for served in self._devices.served():
            states[served.state] += 1
            if served.export:
                labels = [served.record.volume_name, served.device]
                exported.append((labels, served.kind.stats(served.export)))
                if served.volume and served.state == pb.DEVICE_STATE_SERVING:
                    volumes[served.record.volume_name] = served.volume.stats()
        yield from volume_metrics(volumes)
        for key, spec in _OF_DEVICE.items():
            yield spec.family((labels, stats[key]) for labels, stats in exported)
        yield _BY_STATE.family(
            ([pb.DeviceState.Name(state).removeprefix("DEVICE_STATE_").lower()], count)
            for state, count in states.items()
            if state != pb.DEVICE_STATE_UNSPECIFIED
        )


def register(registry: CollectorRegistry, devices: Devices) -> None:
    registry.register(_Devices(devices))
    ProcessCollector(registry=registry)
    PlatformCollector(registry=registry)
