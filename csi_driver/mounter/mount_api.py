"""Opens a file system with the kernel's mount API, without attaching it to a path.

No other process sees such a mount, and nothing is left of it if this process dies. Calls may block,
and raise OSError.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
from collections.abc import Iterator

_libc = ctypes.CDLL(None, use_errno=True)
_FSOPEN, _FSCONFIG, _FSMOUNT = 430, 431, 432  # system call numbers, the same on x86-64 and arm64
_CLOEXEC = 1
_SET_FLAG, _SET_STRING, _CREATE = 0, 1, 6


@contextlib.contextmanager
def configured(kind: str, options: list[str], device: str | None) -> Iterator[int]:
    """Gives the options to the kernel. With a device, the file system is also opened."""
    with _closing(_call(_FSOPEN, kind.encode(), _CLOEXEC)) as context:
        for option in options:
            name, equals, value = os.fsencode(option).partition(b"=")
            step = (_SET_STRING, name, value.strip(b'"')) if equals else (_SET_FLAG, name, None)
            _call(_FSCONFIG, context, *step, 0)
        if device is not None:
            _call(_FSCONFIG, context, _SET_STRING, b"source", os.fsencode(device), 0)
            _call(_FSCONFIG, context, _CREATE, None, None, 0)
        yield context


@contextlib.contextmanager
def root_directory(kind: str, options: list[str], device: str) -> Iterator[int]:
    with (
        configured(kind, options, device) as context,
        _closing(_call(_FSMOUNT, context, _CLOEXEC, 0)) as mount,
        _closing(os.open(".", os.O_RDONLY, dir_fd=mount)) as root,
    ):
        yield root


@contextlib.contextmanager
def _closing(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _call(number: int, *arguments: int | bytes | None) -> int:
    result: int = _libc.syscall(number, *arguments)
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result
