"""Feeds the bytes of an image file to QEMU, as a read-only NBD export on a private socket.

QEMU's own HTTP driver cannot pin a version or sign S3 requests, so QEMU reads everything through
a Source. NBD carries only an error number, so the feed keeps the last CurveError for the reader.
`serve` runs on a thread of its own.
"""

from __future__ import annotations

import socket
import struct
import threading
import zlib
from collections import OrderedDict
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import zstandard

from curve_py.transfers.sources.headers import Ending, Header, truncated_error
from curve_py.transfers.sources.source import Source

# QEMU reads zeros beyond the end of a file, which would hide a truncation. With this size it asks
# the feed instead. The size is odd, so that QEMU does not round its requests to sectors.
_EXPORT_BYTES = 2**62 + 1
_GREETING = b"NBDMAGICIHAVEOPT\x00\x02"  # newstyle without options; NBD_FLAG_NO_ZEROES
_EXPORT_NAME = struct.Struct(">20x")  # the client's flags, and NBD_OPT_EXPORT_NAME with no name
_EXPORT, _FLAGS = struct.Struct(">QH"), 3  # NBD_FLAG_HAS_FLAGS, NBD_FLAG_READ_ONLY
_REQUEST = struct.Struct(">6xHQQI")  # command, cookie, offset, length
_REPLY = struct.Struct(">IIQ")  # magic, error, cookie
_REPLY_MAGIC, _READ, _EIO = 0x67446698, 0, 5

_THREADS = 16  # QEMU has at most so many requests in flight
_BLOCK_BYTES = 1024**2
_BLOCKS_MAX = 16
_CLUSTER_BYTES_MAX = 2 * 1024**2


class QemuFeed:
    """QEMU gets the checked bytes of the header, whatever a server sends later."""

    def __init__(self, file: Source, name: str, header: Header, connection: socket.socket) -> None:
        self._name, self._header, self._size_bytes = name, header, file.size_bytes
        self.is_open = False  # QEMU has opened the image
        self._cache = _BlockCache(file)
        self._connection = connection
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BLOCK_BYTES)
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
            is_true = self._header.ending is Ending.BY_QEMU
            # QEMU would hang in its read of a last sector that is not whole.
            size_bytes = self._size_bytes + -self._size_bytes % 512 if is_true else _EXPORT_BYTES
            self._connection.sendall(_EXPORT.pack(size_bytes, _FLAGS))
            while (request := self._receive(_REQUEST))[0] == _READ:
                threads.submit(self._answer, *request[1:])

    def _receive(self, layout: struct.Struct) -> tuple[Any, ...]:
        return layout.unpack(self._connection.recv(layout.size, socket.MSG_WAITALL))

    def _answer(self, cookie: int, offset: int, size: int) -> None:
        try:
            end = max(offset, min(offset + size, self._size_bytes))
            head = self._header.head[offset:end]
            code, pieces = 0, [head, *self._cache.read(offset + len(head), end)]
            if missing_bytes := offset + size - end:
                if not self._may_pad(b"".join(pieces), missing_bytes):
                    raise truncated_error(self._name)
                pieces.append(bytes(missing_bytes))
        except Exception as error:
            self.failure = (error,)
            code, pieces = _EIO, []
        with self._send_lock, suppress(OSError):
            parts = [_REPLY.pack(_REPLY_MAGIC, code, cookie), *pieces]
            for part in [b"".join(parts)] if size < _BLOCK_BYTES else parts:
                self._connection.sendall(part)

    def _may_pad(self, data: bytes, missing_bytes: int) -> bool:
        """qcow2 counts a compressed cluster in sectors, and its data need not fill the last one."""
        if self._header.format == "qcow2":
            return missing_bytes < 512 and _is_compressed_cluster(data)
        ending = self._header.ending
        return ending is Ending.BY_QEMU or (ending is Ending.BY_FEED_ONCE_OPEN and not self.is_open)


def _is_compressed_cluster(data: bytes) -> bool:
    """Whether the data begins with a whole stream of deflate or Zstandard."""
    with suppress(zlib.error, zstandard.ZstdError):
        if data.startswith(zstandard.FRAME_HEADER):
            stream, size_bytes = zstandard.ZstdDecompressor().decompressobj(), 0
            for at in range(0, len(data), 64):
                size_bytes += len(stream.decompress(data[at : at + 64]))
                if stream.eof or size_bytes > _CLUSTER_BYTES_MAX:
                    break
            return stream.eof
        inflater = zlib.decompressobj(-zlib.MAX_WBITS)
        return len(inflater.decompress(data, _CLUSTER_BYTES_MAX + 1)) >= 512 and inflater.eof
    return False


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
