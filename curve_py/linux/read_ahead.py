"""How far the kernel reads ahead on a block device (docs/guides/volumes.md).

The kernel stores the value, so it outlives the process that set it. These functions use the file
below `bdi`, because a write to its twin below `queue` waits for the requests in flight. They take a
device's path, as in /dev/dm-3, and never wait for I/O. Any thread.
"""

from __future__ import annotations

import contextlib
import logging
import os
from collections.abc import Iterator
from pathlib import Path

from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

KERNEL_BYTES = 128 << 10
BYTES_MAX = 64 << 20
SYSFS_REMEDY = "Mount /sys writable for this program, as a privileged container does."
_PAGE_BYTES = 4096
_log = logging.getLogger(__name__)


def parse_read_ahead(given: str | int) -> int:
    """Returns bytes, rounded down to whole pages. Raises InvalidError."""
    size_bytes = parse_size(given)
    if size_bytes and not _PAGE_BYTES <= size_bytes <= BYTES_MAX:
        raise InvalidError(
            f"A read-ahead of {format_size(size_bytes)} is out of range.",
            f"Give 0, or a size from 4 KiB to {format_size(BYTES_MAX)} with its unit, as in 4MiB.",
        )
    return size_bytes - size_bytes % _PAGE_BYTES


def is_sysfs_writable() -> bool:
    return os.path.isdir("/sys/block") and not os.statvfs("/sys/block").f_flag & os.ST_RDONLY


def read_ahead_of(device: str) -> int | None:
    """Returns bytes, or None if the device is gone."""
    try:
        return int(_file(device).read_text()) << 10
    except (OSError, ValueError):
        return None


def set_read_ahead(device: str, size_bytes: int | None) -> None:
    """None changes nothing. A failure is only logged, because the device works all the same."""
    if size_bytes is None or read_ahead_of(device) in (None, size_bytes):
        return
    try:
        _file(device).write_text(f"{size_bytes >> 10}\n")
    except OSError as error:
        extra = {"device": device, "error": error.strerror, "remedy": SYSFS_REMEDY}
        _log.warning("the read-ahead of a device cannot be set", extra=extra)


@contextlib.contextmanager
def read_ahead_kept(device: str) -> Iterator[None]:
    """Surrounds a resize. The kernel computes the value anew when a device's limits change."""
    before = read_ahead_of(device)
    try:
        yield
    finally:
        set_read_ahead(device, before)


def _file(device: str) -> Path:
    return Path("/sys/block", Path(device).name, "bdi/read_ahead_kb")
