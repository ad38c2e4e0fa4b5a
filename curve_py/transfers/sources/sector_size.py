"""Finds the sector size that the content of a disk image was written for.

A partition table counts in sectors, and a file system cannot be mounted from a device whose sectors
are larger than its own. Blocks.
"""

from __future__ import annotations

import re
import struct
from typing import NamedTuple

from curve_py.base.files import device_sector_bytes
from curve_py.base.types import SECTOR_BYTES, SMALL_SECTOR_BYTES
from curve_py.transfers.sources.source import Source

_HEAD_BYTES = 16 << 10  # the first copy of a LUKS2 header ends here


class Detected(NamedTuple):
    sector_bytes: int
    reason: str  # a clause


def detect(disk: Source, local_path: str = "") -> Detected:
    """`local_path` is that of a raw image on this machine, which may be a device."""
    head = bytes(disk.read(0, min(_HEAD_BYTES, disk.size_bytes))).ljust(_HEAD_BYTES, b"\0")
    if found := _in_content(head):
        size_bytes, what = found
    elif local_path and (size_bytes := device_sector_bytes(local_path)):
        what = "source device"
    else:
        return Detected(SMALL_SECTOR_BYTES, "as most disk images have")
    fitting_bytes = SECTOR_BYTES if size_bytes >= SECTOR_BYTES else SMALL_SECTOR_BYTES
    return Detected(fitting_bytes, f"to fit its {what}")


def _in_content(head: bytes) -> tuple[int, str] | None:
    for size_bytes in (SMALL_SECTOR_BYTES, SECTOR_BYTES):
        if head.startswith(b"EFI PART", size_bytes):  # the header is in sector 1
            return size_bytes, "GPT"
    if head.startswith(b"XFSB"):
        return struct.unpack_from(">H", head, 102)[0], "XFS"
    if head.startswith(b"LUKS\xba\xbe") and (
        found := re.search(rb'"sector_size":\s*(\d{1,5})', head)
    ):
        return int(found[1]), "LUKS2 header"
    # A partition table is newer than a file system that began at the same place.
    if head.startswith(b"\x53\xef", 1080) and not head.startswith(b"\x55\xaa", 510):
        return 1024 << min(struct.unpack_from("<I", head, 1048)[0], 6), "ext4"
    return None
