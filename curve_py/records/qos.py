"""The I/O limits of a volume, and their valid ranges (docs/guides/volumes.md).

The library, the CSI driver and the metaserver share these records. The fields of QosLimits are part
of the metaserver's log and of the volume map, so their names and order never change. Any thread.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass

from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size

IOPS_MAX = 1_000_000_000
BANDWIDTH_MIN = 64 * 1024  # a smaller number has most likely lost its unit
BANDWIDTH_MAX = 1024**4
BURST_SECONDS_MAX = 3600


@dataclass(frozen=True, slots=True)
class QosLimits:
    """Of all attachments of a volume together. Bandwidths are bytes per second; 0 is no limit."""

    iops: int = 0
    read_iops: int = 0
    write_iops: int = 0
    bandwidth: int = 0
    read_bandwidth: int = 0
    write_bandwidth: int = 0
    burst_seconds: int = 0  # the volume saves up unused I/O of at most so many seconds


NO_LIMITS = QosLimits()
EXCESS_REMEDY = "Ask for less, or ask an admin of the cluster to raise that maximum."


@dataclass(frozen=True, slots=True)
class AttachmentQos:
    """A volume's limits, and the numbers of attachments that divide them equally."""

    limits: QosLimits
    attachment_count: int
    writer_count: int  # for the write limits; at least 1


def with_defaults(limits: QosLimits, defaults: QosLimits) -> QosLimits:
    given = asdict(limits)
    return QosLimits(**{name: given[name] or value for name, value in asdict(defaults).items()})


def capped(limits: QosLimits, maximum: QosLimits) -> QosLimits:
    """A burst runs at any speed, so a maximum allows only the burst that it names."""
    if maximum == NO_LIMITS:
        return limits
    values = asdict(limits)
    for name, most in asdict(maximum).items():
        if name == "burst_seconds":
            values[name] = min(values[name], most)
        elif most:
            values[name] = min(values[name] or most, most)
    return QosLimits(**values)


def complaint_about_excess(
    limits: Mapping[str, int], maximums: Mapping[str, QosLimits]
) -> str | None:
    """Names the strictest maximum that a limit exceeds. `maximums` has keys like "pool 'fast'"."""
    for name, value in limits.items():
        allowed, owner = min(
            (getattr(capped(QosLimits(**{name: value}), maximum), name), owner)
            for owner, maximum in maximums.items()
        )
        if allowed < value:
            what = name.replace("_", " ").replace("iops", "IOPS")
            asked, most = (
                f"{format_size(each)}/s" if name.endswith("bandwidth") else str(each)
                for each in (value, allowed)
            )
            return f"The maximum of {owner} for {what} is {most}, so a volume cannot have {asked}."
    return None


def check_limits(limits: Mapping[str, int]) -> None:
    """The keys are fields of QosLimits. Raises InvalidError for a value that is out of range."""
    for name, value in limits.items():
        if name.endswith("bandwidth"):
            least, most = BANDWIDTH_MIN, BANDWIDTH_MAX
            rule = f"A bandwidth limit is {format_size(least)} to {format_size(most)} per second"
            example = "a size with its unit, like 100MiB"
        elif name.endswith("iops"):
            least, most = 1, IOPS_MAX
            rule, example = f"An IOPS limit is {least} to {most:,}", "a whole number, like 5000"
        else:
            least, most = 1, BURST_SECONDS_MAX
            rule, example = f"A burst is {least} to {most} seconds", "a whole number, like 10"
        if type(value) is not int or not (value == 0 or least <= value <= most):
            raise InvalidError(f"{rule}, not {value!r:.40}.", f"Give {example}, or 0 for none.")
