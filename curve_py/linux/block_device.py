"""What the kernel says of a block device, in its directory below /sys/block."""

from __future__ import annotations

from pathlib import Path

from curve_py.errors import CurveIoError


def device_number(entry: Path) -> tuple[int, int]:
    """Major and minor; the kernel leaves minors free for partitions. Raises CurveIoError."""
    try:
        text = (entry / "dev").read_text()
    except OSError as error:
        raise CurveIoError(f"There is no /dev/{entry.name}: {error.strerror}.") from None
    major, _, minor = text.partition(":")
    return int(major), int(minor)
