"""Block devices under a store: what may be formatted, and how large it is.

Owns: the refusal to write over what is not ours. Whether one of our own stores is on a device is
the native code's to say; what else is there, `blkid` of util-linux. May block (device).
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Sequence
from pathlib import Path
from typing import BinaryIO

from chunkserver.native import extension
from curve_py.errors import ConfigError, ExistsError, UnavailableError
from curve_py.linux.signatures import foreign_content


def readable_path(path: Path) -> Path:
    """The block device of the namespace for /dev/ngXnY, which takes only NVMe commands. Any other
    path stays as it is. Raises CurveError.
    """
    return Path(extension().resolve_nvme_generic(str(path))) if path.is_char_device() else path


def open_uncached(path: Path) -> BinaryIO:
    """Opens a file or device for reading. Raises OSError or CurveError.

    Cached pages are dropped first, because writes by NVMe passthrough do not update them.
    """
    file = readable_path(path).open("rb")
    with contextlib.suppress(OSError):
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return file


def check_devices(paths: Sequence[Path]) -> None:
    """Raises CurveError: nothing is there (a typing error would make a file), not a device, or one
    device under two names.
    """
    seen: dict[int, Path] = {}
    for path in paths:
        try:
            found = readable_path(path).stat()
        except OSError as error:
            raise ConfigError(f"The device {path} cannot be found: {error.strerror}.") from None
        if not stat.S_ISBLK(found.st_mode):
            raise ConfigError(
                f"{path} is not a block device or an NVMe namespace (/dev/ngXnY).",
                "A store in files needs only store_path, a directory.",
            )
        if found.st_rdev in seen:
            raise ConfigError(
                f"{seen[found.st_rdev]} and {path} are one device.",
                "Use two partitions or namespaces, or keep the WAL in a file.",
            )
        seen[found.st_rdev] = path


def device_bytes(path: Path) -> int:
    """The size of a block device. Raises UnavailableError."""
    try:
        with open_uncached(path) as device:
            return device.seek(0, os.SEEK_END)
    except OSError as error:
        raise UnavailableError(
            f"The device {path} cannot be read: {error.strerror}.",
            "Check owner and mode; the process needs read and write access.",
        ) from None


def check_empty(path: Path) -> None:
    """Raises ExistsError when a file system, a partition table or the like is on the device."""
    # Drops cached pages, and says so when it cannot be read; blkid would say "nothing found".
    device_bytes(path)
    if what := foreign_content(readable_path(path)):
        raise ExistsError(
            f"{path} is not empty: it holds {what}.",
            "Check that it is the right device; --force formats it and destroys what is there.",
        )
