"""The quotas and I/O limits of a pool or a project, as people write them.

For each of them, None means that it stays as it is, and "none", 0 and the empty text remove it.
Pure functions, any thread.
"""

from __future__ import annotations

import re
from typing import Any, TypedDict

from curve_py.base.types import SECTOR_BYTES
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import parse_rate, parse_size, refuse_increment
from curve_py.records.qos import check_limits

_COUNT = re.compile("[0-9]{1,18}")


class LimitOptions(TypedDict, total=False):
    """The limits that the library's calls for pools and for projects take beside `quota`."""

    used_quota: int | str | None
    volume_quota: int | str | None
    default_iops: int | str | None
    max_iops: int | str | None
    default_bandwidth: int | str | None
    max_bandwidth: int | str | None


def limit_fields(
    quota: int | str | None = None,
    *,
    used_quota: int | str | None = None,
    volume_quota: int | str | None = None,
    default_iops: int | str | None = None,
    max_iops: int | str | None = None,
    default_bandwidth: int | str | None = None,
    max_bandwidth: int | str | None = None,
) -> dict[str, Any]:
    """The given limits as fields of PoolSettings or ProjectSettings. Raises InvalidError."""
    fields = {
        "quota_bytes": _quota_bytes(quota),
        "used_quota_bytes": _quota_bytes(used_quota),
        "volume_quota": _count(volume_quota, "volumes"),
        "default_qos": _qos(default_iops, default_bandwidth),
        "max_qos": _qos(max_iops, max_bandwidth),
    }
    return {name: value for name, value in fields.items() if value is not None}


def is_none(given: float | str) -> bool:
    return str(given).strip().lower() in ("", "0", "0.0", "none")


def _quota_bytes(given: int | str | None) -> int | None:
    if given is None:
        return None
    refuse_increment(given)
    size_bytes = 0 if is_none(given) else parse_size(given)
    if 0 < size_bytes < SECTOR_BYTES:
        raise InvalidError(f"No volume fits a quota of '{given}'.", "Add a unit, as in 10TiB.")
    return size_bytes


def _count(given: int | str | None, things: str) -> int | None:
    if given is None:
        return None
    refuse_increment(given)
    if is_none(given):
        return 0
    if not _COUNT.fullmatch(str(given).strip()):
        raise InvalidError(
            f"{given!r:.40} is not a number of {things}.", "Write a whole number, or none."
        )
    return int(given)


def _qos(iops: int | str | None, bandwidth: int | str | None) -> dict[str, int] | None:
    limits = {}
    if (count := _count(iops, "requests per second")) is not None:
        limits["iops"] = count
    if bandwidth is not None:
        refuse_increment(bandwidth)
        limits["bandwidth"] = 0 if is_none(bandwidth) else parse_rate(bandwidth)
    check_limits(limits)
    return limits or None
