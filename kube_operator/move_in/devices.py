"""Copies a raw block volume.

Nothing tells which blocks have changed, so each pass compares both devices in full, and writes the
pieces that differ. That keeps the new volume thin, and the last pass mostly reads. `qemu-img
convert` would write everything again during the stop, and then need this comparison too.
"""

from __future__ import annotations

import fcntl
import os
import stat
import sys
from typing import BinaryIO

from curve_py.errors import CorruptError, NoSpaceError, UnsupportedError

_PIECE_BYTES = 1 << 20
_BATCH_BYTES = 32 << 20
_BLKSSZGET = 0x1268


def copy_device(old: str, new: str) -> None:
    with open(old, "rb") as source, open(new, "r+b") as target:
        size, space = source.seek(0, os.SEEK_END), target.seek(0, os.SEEK_END)
        if space < size:
            raise NoSpaceError(f"The old volume has {size} bytes, and the new one only {space}.")
        if (sector := _sector_bytes(source)) != _sector_bytes(target):
            raise UnsupportedError(
                f"The old volume has sectors of {sector} bytes, and the new one does not.",
                f'Give up the move with --abort, and use a class with sectorSize: "{sector}".',
            )
        _drop_cache(source)
        _drop_cache(target)
        for start in range(0, size, _BATCH_BYTES):
            written = {}
            source.seek(start)
            for offset in range(start, min(start + _BATCH_BYTES, size), _PIECE_BYTES):
                piece = source.read(_PIECE_BYTES)
                if os.pread(target.fileno(), len(piece), offset) != piece:
                    os.pwrite(target.fileno(), piece, offset)
                    written[offset] = piece
            os.fsync(target)
            _drop_cache(target)
            for offset, piece in written.items():
                if os.pread(target.fileno(), len(piece), offset) != piece:
                    raise CorruptError(f"The copy differs at byte {offset}.", "Run: curve health")


def _drop_cache(device: BinaryIO) -> None:
    os.posix_fadvise(device.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _sector_bytes(device: BinaryIO) -> int:
    if not stat.S_ISBLK(os.stat(device.fileno()).st_mode):
        return 0
    return int.from_bytes(fcntl.ioctl(device, _BLKSSZGET, bytes(4)), sys.byteorder)
