"""Feeds the bytes of a qcow2 file to QEMU, as a read-only NBD export on a private socket.

QEMU's own HTTP driver cannot pin a version or sign S3 requests, so QEMU reads everything through
a Source. NBD carries only an error number, so the feed keeps the last CurveError for the reader.
`serve` runs on a thread of its own.
"""

from __future__ import annotations

import socket
import struct
import threading
from collections import OrderedDict
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from curve_py.sources.formats import truncated_error
from curve_py.sources.source import Source

# QEMU reads zeros beyond the end of a file, which would hide a truncation. With this size it asks
# the feed instead. The size is odd, so that QEMU does not round its requests to sectors.
_EXPORT_BYTES = 2**62 + 1
_GREETING = b"NBDMAGICIHAVEOPT\x00\x02"  # newstyle without options; NBD_FLAG_NO_ZEROES
_EXPORT_NAME = struct.Struct(">20x")  # the client's flags, and NBD_OPT_EXPORT_NAME with no name
_EXPORT = struct.pack(">QH", _EXPORT_BYTES, 3)  # NBD_FLAG_HAS_FLAGS, NBD_FLAG_READ_ONLY
_REQUEST = struct.Struct(">6xHQQI")  # command, cookie, offset, length
_REPLY = struct.Struct(">IIQ")  # magic, error, cookie
_REPLY_MAGIC, _READ, _EIO = 0x67446698, 0, 5

_THREADS = 16  # QEMU has at most so many requests in flight
_BLOCK_BYTES = 1024**2
_BLOCKS_MAX = 16


class QemuFeed:
    """`head` is the checked header. QEMU gets these bytes, whatever a server sends later."""

    def __init__(self, file: Source, name: str, head: bytes, connection: socket.socket) -> None:
        self._name, self._head, self._size_bytes = name, head, file.size_bytes
        self._cache = _BlockCache(file)
        self._connection = connection
        self._send_lock = threading.Lock()
        self.failure: tuple[Exception] | None = None  # a new tuple for each failed request

    def serve(self) -> None:
        """Returns when QEMU has disconnected."""
        with (
            self._connection,
            ThreadPoolExecutor(_THREADS, "qemu-feed") as threads,
            suppress(OSError, struct.error, RuntimeError),  # QEMU or the interpreter exits
        ):
            self._connection.sendall(_GREETING)
            self._receive(_EXPORT_NAME)
            self._connection.sendall(_EXPORT)
            while (request := self._receive(_REQUEST))[0] == _READ:
                threads.submit(self._answer, *request[1:])

    def _receive(self, layout: struct.Struct) -> tuple[Any, ...]:
        return layout.unpack(self._connection.recv(layout.size, socket.MSG_WAITALL))

    def _answer(self, cookie: int, offset: int, size: int) -> None:
        try:
            if offset + size > self._size_bytes:
                raise truncated_error(self._name)
            head = self._head[offset : offset + size]
            code, pieces = 0, [head, *self._cache.read(offset + len(head), offset + size)]
        except Exception as error:
            self.failure = (error,)
            code, pieces = _EIO, []
        with self._send_lock, suppress(OSError):
            self._connection.sendall(b"".join([_REPLY.pack(_REPLY_MAGIC, code, cookie), *pieces]))


class _BlockCache:
    """Joins the reads of compressed clusters, which are small, unaligned and next to each other.

    Other clusters may be scattered, and QEMU already joins those that are not. They are read
    directly unless the cache has them.
    """

    def __init__(self, file: Source) -> None:
        self._file = file
        self._lock = threading.Lock()
        self._blocks: OrderedDict[int, Future[bytes | bytearray]] = OrderedDict()

    def read(self, offset: int, end: int) -> list[bytes | bytearray]:
        aligned = offset % 4096 == 0 and end % 4096 == 0
        pieces = []
        while offset < end:
            start = offset - offset % _BLOCK_BYTES
            if aligned and start not in self._blocks:
                pieces.append(self._file.read(offset, min(end - offset, 8 * _BLOCK_BYTES)))
            else:
                pieces.append(self._block(start)[offset - start : end - start])
            offset += len(pieces[-1])
        return pieces

    def _block(self, start: int) -> bytes | bytearray:
        with self._lock:
            block = self._blocks.pop(start, None)
            fetch = block is None or (block.done() and block.exception() is not None)
            if block is None or fetch:
                block = Future()
            self._blocks[start] = block
            if len(self._blocks) > _BLOCKS_MAX:
                self._blocks.popitem(last=False)
        if fetch:
            try:
                size = min(_BLOCK_BYTES, self._file.size_bytes - start)
                block.set_result(self._file.read(start, size))
            except Exception as error:
                block.set_exception(error)
        return block.result()
