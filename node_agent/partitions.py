"""The partitions of a device, for every type of device alike.

A volume's partitions belong to its user, which may be a guest, so the host sees them only on
request. partx reads the table and tells the kernel. Blocks.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import struct

from curve_py.linux.programs import find_program
from node_agent.programs import succeeds

# From <linux/blkpg.h>.
_BLKPG, _DELETE = 0x1269, 2
_REQUEST, _PARTITION = struct.Struct("iiiP"), struct.Struct("qqi128x0q")


def listed(device: str) -> dict[int, str]:
    """The paths of the partitions that the kernel knows, by number."""
    name = os.path.basename(device)
    try:
        entries = os.listdir(f"/sys/block/{name}") if device else []
    except (FileNotFoundError, PermissionError):
        return {}
    ours = (each for each in entries if each.startswith(f"{name}p"))
    return dict(sorted((int(each.rpartition("p")[2]), f"/dev/{each}") for each in ours))


def show(device: str) -> None:
    """Follows the present table; a device without one gets no partitions. Raises CurveError."""
    succeeds(find_program("partx"), "--update", device)


def hide(device: str) -> None:
    """For a device that is no longer served. A partition that is open stays.

    partx would flush the device at its end, and the kernel would log that as an I/O error.
    """
    for number in listed(device):
        partition = ctypes.create_string_buffer(_PARTITION.pack(0, 0, number))
        request = _REQUEST.pack(_DELETE, 0, _PARTITION.size, ctypes.addressof(partition))
        with contextlib.suppress(OSError), open(device, "rb", buffering=0) as opened:
            fcntl.ioctl(opened, _BLKPG, request)
