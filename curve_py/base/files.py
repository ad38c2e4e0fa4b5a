"""Small files that are replaced as a whole, and the modes of private ones. Blocks."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import stat
import sys
from pathlib import Path
from typing import BinaryIO

_BLKSSZGET = 0x1268
_MFD_CLOEXEC = 1
_NO_DIRECTORY_SYNC = (errno.EINVAL, errno.ENOTSUP, errno.ENOSYS)


def file_in_memory(content: bytes) -> BinaryIO:
    """For libraries that read only files, by its path below /proc/self/fd. Raises OSError."""
    # Builds of Python for old systems, such as conda-forge's, lack os.memfd_create.
    descriptor = ctypes.CDLL(None, use_errno=True).memfd_create(b"curve", _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    file = os.fdopen(descriptor, "wb")
    file.write(content)
    file.flush()
    return file


def write_durably(
    path: Path, content: str, like: os.stat_result | None = None, mode: int | None = None
) -> None:
    """Atomic: the file holds the old content or this, also after a power cut. It gets the owner and
    the mode of `like`, or `mode`. Raises OSError.
    """
    fresh = path.with_suffix(".new")
    try:
        with open(fresh, "w") as file:
            if like is not None:
                os.fchown(file.fileno(), like.st_uid, like.st_gid)
                os.fchmod(file.fileno(), like.st_mode)
            elif mode is not None:
                os.fchmod(file.fileno(), mode)
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        os.replace(fresh, path)
    except OSError as error:
        error.filename = error.filename or str(path)  # a failed write names no file
        with contextlib.suppress(OSError):
            fresh.unlink()
        raise
    sync_folder(path.parent)


def make_private(*paths: Path) -> None:
    """Closes files and folders that were created under a wider umask. It leaves alone what is
    missing or not ours to change, and devices, whose group may be how this process reaches them.
    """
    for path in paths:
        with contextlib.suppress(OSError):
            mode = path.stat().st_mode
            if mode & 0o077 and (stat.S_ISREG(mode) or stat.S_ISDIR(mode)):
                path.chmod(stat.S_IMODE(mode) & ~0o077)


def sync_folder(folder: Path) -> None:
    """What was made, renamed or removed in it is durable. Raises OSError.

    Some network and guest file systems refuse to sync a directory, and are synced as a whole.
    """
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        try:
            os.fsync(descriptor)
        except OSError as error:
            if error.errno not in _NO_DIRECTORY_SYNC:
                raise
            _sync_file_system(descriptor)
    except OSError as error:
        reason = f"{error.strerror}, while syncing a directory"
        raise OSError(error.errno, reason, str(folder)) from None
    finally:
        os.close(descriptor)


def _sync_file_system(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).syncfs(descriptor) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def state_folder() -> Path:
    """Where a program keeps what it learns from the cluster. Without a home it is not absolute."""
    state = os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state")
    return Path(os.environ.get("STATE_DIRECTORY", "").partition(":")[0] or f"{state}/curve")


def device_sector_bytes(path: str) -> int:
    """The logical sector size of a block device; 0 for any other file. Raises OSError."""
    if not stat.S_ISBLK(os.stat(path).st_mode):
        return 0
    with open(path, "rb", buffering=0) as device:
        return int.from_bytes(fcntl.ioctl(device, _BLKSSZGET, bytes(4)), sys.byteorder)
