"""Recognizes files that their file system does not overwrite in place.

A store reserves its space once, and then overwrites it. With copy-on-write, each overwrite takes
new space, so the file system can fill up below a store that is nearly empty. Blocks.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import struct
from pathlib import Path

_BTRFS = 0x9123683E  # f_type of statfs(2)
_ALWAYS_COPYING = {0x2FC12FC1: "ZFS", 0xCA451A4E: "bcachefs", 0x3434: "NILFS"}
_FS_IOC_GETFLAGS = 0x80086601
_FS_NOCOW_FL = 0x00800000


def copy_on_write_warning(directory: Path) -> str:
    """For a new store. It is "" on Btrfs too, where formatting turns copy-on-write off."""
    if not (name := _ALWAYS_COPYING.get(_file_system(directory))):
        return ""
    return (
        f"{directory} is on {name}, where Curve cannot turn copy-on-write off or reserve space. "
        "The store stops whenever that file system is full. Keep plenty of it free and take no "
        "snapshots of it, or use a block device, XFS or ext4."
    )


def is_copied_by_btrfs(file: Path) -> bool:
    """Whether it is a file on Btrfs without the attribute that `chattr +C` sets."""
    try:
        if not file.is_file() or _file_system(file) != _BTRFS:
            return False
        with open(file, "rb") as opened:
            flags = fcntl.ioctl(opened, _FS_IOC_GETFLAGS, bytes(8))
    except OSError:
        return False
    return not struct.unpack_from("I", flags)[0] & _FS_NOCOW_FL


def _file_system(path: Path) -> int:
    """0 if it is unknown."""
    fields = (ctypes.c_ulong * 32)()  # more than a struct statfs, which begins with the type
    ctypes.CDLL(None).statfs(os.fsencode(path), fields)
    return int(fields[0])
