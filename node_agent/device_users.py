"""A program that exits with 0 if the block device in its argument is unused and synced.

Older ublk drivers remove a device even while it is open, and do not say whether it is. An exclusive
open finds mounts and device-mapper tables, loop devices name what they are stacked on, and /proc
shows the descriptors of this PID namespace. A mapping whose descriptor is closed is not found. This
is a program because a worker that waited for its own device could not be killed. It uses only the
standard library.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import glob
import os
import stat
import struct
import sys
from pathlib import Path

_AT_FDCWD, _AT_STATX_DONT_SYNC, _STATX_TYPE = -100, 0x4000, 1
_STATX = struct.Struct("=28xH98xII120x")  # the mode, and the major and minor of a device
_LOOP_GET_STATUS64 = 0x4C05
_LOOP_INFO = struct.Struct("=16xQ208x")  # lo_rdevice


def _is_open(device: int) -> bool:
    """Uses statx, because stat would hang on a file whose NFS or FUSE server does not answer."""
    statx, found = ctypes.CDLL(None).statx, ctypes.create_string_buffer(_STATX.size)
    for path in glob.iglob(b"/proc/[0-9]*/fd/*"):
        if statx(_AT_FDCWD, path, _AT_STATX_DONT_SYNC, _STATX_TYPE, found) == 0:
            mode, major, minor = _STATX.unpack(found.raw)
            if stat.S_ISBLK(mode) and os.makedev(major, minor) == device:
                return True
    return False


def _is_under_loop(device: int) -> bool:
    """Compares numbers, because the path of a backing file may be of another mount namespace."""
    for backing_file in Path("/sys/block").glob("loop*/loop/backing_file"):
        with contextlib.suppress(OSError):  # it has gone, or its backing file is dead
            is_fuse_volume = backing_file.read_bytes().startswith(b"/curve:")  # asking may hang
            if not is_fuse_volume and _backing_device(backing_file.parents[1]) == device:
                return True
    return False


def _backing_device(loop: Path) -> int:
    """Uses a temporary node, because a container's own /dev may have none."""
    major, minor = map(int, (loop / "dev").read_text().split(":"))
    node = f"/dev/.curve-{os.urandom(8).hex()}"
    os.mknod(node, stat.S_IFBLK | 0o600, os.makedev(major, minor))
    try:
        with open(node, "rb", buffering=0) as file:
            status = fcntl.ioctl(file, _LOOP_GET_STATUS64, bytes(_LOOP_INFO.size))
    finally:
        os.unlink(node)
    return int(_LOOP_INFO.unpack(status)[0])


def main(path: str) -> int:
    name = os.path.basename(path)
    numbers = (file.read_text() for file in Path("/sys/block", name).glob(f"{name}p*/dev"))
    devices = [os.stat(path).st_rdev, *(os.makedev(*map(int, n.split(":"))) for n in numbers)]
    if any(_is_open(device) or _is_under_loop(device) for device in devices):
        return 1
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_EXCL)
    except OSError as error:
        if error.errno == errno.EBUSY:
            return 1
        raise
    # A process that has just closed the device may still be writing its pages back.
    with contextlib.suppress(OSError):  # a lost device takes no writes
        os.fsync(descriptor)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
