"""Translates the QoS specs of a volume type into the options of `curve volume qos`."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from curve_cinder.command import CurveError

# The keys are those that Nova reads from specs for the front end, and one for bursts.
_OPTIONS = {
    "total_iops_sec": "iops",
    "read_iops_sec": "read_iops",
    "write_iops_sec": "write_iops",
    "total_bytes_sec": "bandwidth",
    "read_bytes_sec": "read_bandwidth",
    "write_bytes_sec": "write_bandwidth",
    "burst_seconds": "burst_seconds",
}


def limits_of(qos_specs: Mapping[str, Any] | None) -> dict[str, int]:
    """Has every limit, with 0 for none. With the consumer `both`, other keys are Nova's."""
    consumer = qos_specs["consumer"] if qos_specs else "front-end"
    specs = qos_specs["specs"] if qos_specs and consumer != "front-end" else {}
    if consumer == "back-end" and (unknown := set(specs) - set(_OPTIONS)):
        raise CurveError(
            "invalid",
            f"The volume type has the QoS spec {min(unknown)!r:.40}, which Curve cannot apply.",
            f"Remove it with `openstack volume qos unset`. Curve knows {', '.join(_OPTIONS)}.",
        )
    limits = {}
    for key, option in _OPTIONS.items():
        value = str(specs.get(key, 0)).strip()
        if not re.fullmatch("[0-9]{1,18}", value):
            raise CurveError(
                "invalid",
                f"The QoS spec {key} of the volume type is {value!r:.40}, not a whole number.",
                "Correct it with `openstack volume qos set`.",
            )
        limits[option] = int(value)
    return limits
