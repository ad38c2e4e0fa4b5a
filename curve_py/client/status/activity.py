"""The I/O that clients do now: its records, and the operation that asks for it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, fields

from curve_py.base.types import ACTIVITY_VOLUMES_MAX, uuid_text
from curve_py.client.core.calls import Operation, Rpc
from curve_py.errors import InvalidError
from curve_py.proto import activity_pb2 as pb


@dataclass(frozen=True, slots=True)
class IoRates:
    """Requests as the chunkservers see them, so the latencies lack the client and its network."""

    read_iops: float
    write_iops: float
    read_bytes_per_second: float
    write_bytes_per_second: float
    read_latency_us: float  # the mean; 0 without reads
    write_latency_us: float
    near_percent: float | None = None  # of the requests in pools with locality; None without any


@dataclass(frozen=True, slots=True)
class VolumeActivity:
    volume_id: int
    name: str
    rates: IoRates


@dataclass(frozen=True, slots=True)
class StoreActivity:
    store_id: str
    rates: IoRates  # of the copysets that it leads


@dataclass(frozen=True, slots=True)
class Activity:
    at_ms: int
    total: IoRates
    volumes: tuple[VolumeActivity, ...]  # those with I/O, the busiest first
    stores: tuple[StoreActivity, ...]  # those that have answered, the busiest first


def get_activity(volume_ids: Sequence[int], limit: int) -> Operation[Activity]:
    if not 1 <= limit <= ACTIVITY_VOLUMES_MAX or len(volume_ids) > ACTIVITY_VOLUMES_MAX:
        raise InvalidError(f"One call reports on 1 to {ACTIVITY_VOLUMES_MAX} volumes.")
    request = pb.GetActivityRequest(volume_ids=volume_ids, limit=limit)
    return activity_of((yield Rpc("GetActivity", request)))


def activity_of(message: pb.Activity) -> Activity:
    return Activity(
        message.at_ms,
        _rates(message.total),
        tuple(VolumeActivity(v.volume_id, v.name, _rates(v.rates)) for v in message.volumes),
        tuple(StoreActivity(uuid_text(s.store_id), _rates(s.rates)) for s in message.stores),
    )


def _rates(message: pb.IoRates) -> IoRates:
    values = {each.name: round(getattr(message, each.name), 1) for each in fields(IoRates)}
    if not message.HasField("near_percent"):
        del values["near_percent"]
    return IoRates(**values)
