"""The few calls of libnbd(3) that reading from qemu-nbd needs.

libnbd's own Python binding is not on PyPI, so this module calls the library's stable ABI. Calls
block and release the GIL. A connection is for one thread at a time.
"""

from __future__ import annotations

import ctypes
import functools
import socket
from ctypes import POINTER, c_char_p, c_int, c_size_t, c_uint32, c_uint64, c_void_p
from typing import Any

_STATE_ZERO = 2
_DONT_FRAGMENT = 4  # without this flag, qemu-nbd disconnects when a read fails
_IGNORE_CHUNK = ctypes.CFUNCTYPE(c_int)(lambda: 0)
_ExtentFunction = ctypes.CFUNCTYPE(
    c_int, c_void_p, c_char_p, c_uint64, POINTER(c_uint32), c_size_t, POINTER(c_int)
)


class _Callback(ctypes.Structure):
    _fields_ = (("callback", c_void_p), ("user_data", c_void_p), ("free", c_void_p))


class NbdError(Exception):
    """A call failed; the text is libnbd's."""


@functools.cache
def load() -> ctypes.CDLL:
    """Raises OSError if the library is not installed."""
    library = ctypes.CDLL("libnbd.so.0")
    library.nbd_create.restype = c_void_p
    library.nbd_get_error.restype = c_char_p
    library.nbd_get_size.restype = ctypes.c_int64
    library.nbd_pread_structured.argtypes = (
        c_void_p,
        c_void_p,
        c_size_t,
        c_uint64,
        _Callback,
        c_uint32,
    )
    library.nbd_block_status.argtypes = (c_void_p, c_uint64, c_uint64, _Callback, c_uint32)
    return library


class Connection:
    def __init__(self) -> None:
        self._library = load()
        self._handle = c_void_p(self._library.nbd_create())
        if not self._handle:
            raise MemoryError

    def connect(self, connected: socket.socket) -> None:
        """Takes the socket over and negotiates."""
        self._check(self._library.nbd_add_meta_context(self._handle, b"base:allocation"))
        self._check(self._library.nbd_connect_socket(self._handle, connected.detach()))

    def size_bytes(self) -> int:
        self._check(size_bytes := self._library.nbd_get_size(self._handle))
        return int(size_bytes)

    def is_alive(self) -> bool:
        return bool(self._library.nbd_aio_is_ready(self._handle))

    def read(self, offset: int, size: int) -> bytearray:
        data = bytearray(size)
        if size:
            address = ctypes.addressof(ctypes.c_char.from_buffer(data))
            callback = _Callback(ctypes.cast(_IGNORE_CHUNK, c_void_p))
            read = self._library.nbd_pread_structured
            self._check(read(self._handle, address, size, offset, callback, _DONT_FRAGMENT))
        return data

    def extents(self, offset: int, size: int) -> list[tuple[int, bool]]:
        """Consecutive lengths from `offset` on, each with whether it has data. May end early."""
        words: list[int] = []

        def collect(_user: Any, _context: Any, _at: int, entries: Any, count: int, _: Any) -> int:
            words.extend(entries[:count])
            return 0

        function = _ExtentFunction(collect)
        callback = _Callback(ctypes.cast(function, c_void_p))
        self._check(self._library.nbd_block_status(self._handle, size, offset, callback, 0))
        return [(words[at], not words[at + 1] & _STATE_ZERO) for at in range(0, len(words), 2)]

    def close(self) -> None:
        self._library.nbd_close(self._handle)

    def _check(self, result: int) -> None:
        if result < 0:
            raise NbdError(self._library.nbd_get_error().decode(errors="replace"))
