"""The quotas and I/O limits in the bodies of volumes, pools and projects. Pure, any thread."""

from __future__ import annotations

from typing import Any

from curve_py.parsing.sizes import parse_rate, refuse_increment
from curve_py.records.qos import check_limits
from curve_py.rules.pool_settings import pool_settings
from metaserver.api.rest import shapes


class QosChange(shapes.Body):
    """A limit that is left out stays, and 0 removes it. Bandwidths are per second."""

    iops: shapes.Amount | None = None
    read_iops: shapes.Amount | None = None
    write_iops: shapes.Amount | None = None
    bandwidth: shapes.Size | None = None
    read_bandwidth: shapes.Size | None = None
    write_bandwidth: shapes.Size | None = None
    burst_seconds: shapes.Amount | None = None


class TenantSettings(shapes.Body):
    quota: shapes.Size | None = None
    used_quota: shapes.Size | None = None
    volume_quota: shapes.Amount | None = None
    default_qos: QosChange | None = None
    max_qos: QosChange | None = None

    def message_fields(self) -> dict[str, Any]:
        """As pb.PoolSettings and pb.ProjectSettings take them. Raises InvalidError."""
        return {
            "quota_bytes": _quota_bytes(self.quota),
            "used_quota_bytes": _quota_bytes(self.used_quota),
            "volume_quota": self.volume_quota,
            "default_qos": _limits(self.default_qos),
            "max_qos": _limits(self.max_qos),
        }


def _quota_bytes(quota: int | str | None) -> int | None:
    return None if quota is None else pool_settings(quota=quota).quota_bytes


def _limits(change: QosChange | None) -> dict[str, int] | None:
    limits = {}
    for name, value in change.model_dump(exclude_none=True).items() if change else ():
        refuse_increment(value)
        limits[name] = parse_rate(value) if isinstance(value, str) else value
    check_limits(limits)
    return limits or None
