"""The documented fields of volumes in JSON, and the text of their I/O limits."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

from curve_py.base.types import CLAIM_LABEL
from curve_py.client import Cluster, QosLimits, VolumeCondition, VolumeInfo
from curve_py.errors import ForbiddenError
from curve_py.parsing.sizes import format_size
from curve_py.proto import agent_pb2 as pb
from curve_py.rules.data_loss import LOST_HEALTH


def conditions_of(cluster: Cluster, volumes: Sequence[VolumeInfo]) -> dict[int, VolumeCondition]:
    """Has every volume, also if the key may not ask."""
    found = {each.volume_id: VolumeCondition(each.volume_id) for each in volumes}
    with contextlib.suppress(ForbiddenError):
        found |= {each.volume_id: each for each in cluster.volumes().conditions(list(found))}
    return found


def condition_fields(volume: VolumeInfo, condition: VolumeCondition) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    return {**asdict(condition), "claim": volume.labels.get(CLAIM_LABEL, "")}


def hides_loss(volume: VolumeInfo, condition: VolumeCondition) -> bool:
    """Whether the condition names a more urgent trouble instead of the volume's loss of data."""
    return bool(volume.lost_at_ms) and condition.health != LOST_HEALTH


def health_text(volume: VolumeInfo, condition: VolumeCondition) -> str:
    return (
        f"{condition.health}, {LOST_HEALTH}" if hides_loss(volume, condition) else condition.health
    )


def used_text(condition: VolumeCondition) -> str:
    if condition.used_bytes is None:
        return "?"
    text = format_size(condition.used_bytes)
    return f"~{text}" if condition.is_estimate else text


def volume_fields(volume: VolumeInfo) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    return asdict(volume)


def qos_text(qos: QosLimits) -> str:
    """Like "500 IOPS, 10 MiB/s for writes"; empty if there is no limit."""
    parts = []
    for scope, iops, bandwidth in (
        ("", qos.iops, qos.bandwidth),
        (" for reads", qos.read_iops, qos.read_bandwidth),
        (" for writes", qos.write_iops, qos.write_bandwidth),
    ):
        if iops:
            parts.append(f"{iops} IOPS{scope}")
        if bandwidth:
            parts.append(f"{format_size(bandwidth)}/s{scope}")
    if parts and qos.burst_seconds:
        parts.append(f"with a burst of {qos.burst_seconds} s")
    return ", ".join(parts)


def inherited_limits_text(volume: VolumeInfo) -> str:
    """Says why other limits apply than the volume's own; empty if they are the same."""
    if volume.effective_qos == volume.qos:
        return ""
    own = qos_text(volume.qos) or "none"
    return f"with the defaults and maximums of its pool or project; its own limits: {own}"


def device_fields(device: pb.Device) -> dict[str, Any]:
    """As in docs/reference/cli.md."""
    has_read_ahead = device.HasField("read_ahead_bytes")
    return {
        "volume_id": device.volume_id,
        "volume": device.volume_name,
        "uuid": device.volume_uuid,
        "device_type": pb.DeviceType.Name(device.device_type).removeprefix("DEVICE_TYPE_").lower(),
        "device": device.device,
        "link": device.link,
        "size_bytes": device.size_bytes,
        "read_only": device.read_only,
        "shared": device.shared,
        "state": pb.DeviceState.Name(device.state).removeprefix("DEVICE_STATE_").lower(),
        "lost_reason": device.lost_reason,
        "attachment_id": device.attachment_id,
        "epoch": device.epoch,
        "attached_at_ms": device.attached_at_ms,
        "sector_bytes": device.sector_bytes,
        "partitions": list(device.partitions),
        "persistent_link": device.persistent_link,
        "read_ahead_bytes": device.read_ahead_bytes if has_read_ahead else None,
    }
