"""A client of the data protocol, written from docs/formats/wire.md. It sends what it is told to."""

from __future__ import annotations

import hmac
import os
import socket
import struct

from curve_py._native.checksum import crc32c
from curve_py.access.ticket import secret_id
from curve_py.parsing.addresses import split_address

CLIENT, STORE, METASERVER = 1, 2, 3
READ, WRITE, ZERO, BLOCK_STATUS, PROBE, CHANGED = 16, 17, 18, 19, 20, 22
OK, FENCED, INVALID, UNAUTHENTICATED, READ_ONLY = 0, 3, 6, 15, 20
_HEADER = struct.Struct("<HBBIIIQ")
_HELLO, _PROOF, _REFUSED = 1, 3, 5


class WirePeer:
    """Its calls raise ConnectionError when the server refuses or closes the connection."""

    def __init__(self, address: str) -> None:
        self._socket = socket.create_connection(split_address(address), timeout=60)
        self._input = self._socket.makefile("rb")
        self._term = 0

    def close(self) -> None:
        self._input.close()
        self._socket.close()

    def log_in(self, key, claims=b"", role=CLIENT, identity=None, counter=1) -> WirePeer:
        named = 0 if claims else secret_id(key)
        identity = identity or os.urandom(16)
        hello = struct.pack("<B3xI16s16xQ8x32s", role, named, identity, counter, os.urandom(32))
        challenge = self._call(_HELLO, hello + claims)
        signed = b"curve-dialer-1" + hello + challenge[16:48] + challenge[:16]
        self._call(_PROOF, hmac.digest(key, signed, "sha256"))
        return self

    def ask(self, kind, copyset, volume=0, epoch=0, chunk=0, since=0) -> tuple[int, bytes]:
        """A request for the first eight sectors of a chunk. Returns the code and what follows."""
        body = struct.pack("<4Q4I", volume, epoch, copyset, self._term, chunk, 0, 8 * 4096, 0)
        payload = b"x" * 8 * 4096 if kind == WRITE else b""
        if kind == WRITE:
            body += struct.pack("<I", crc32c(payload[:4096])) * 8
        if kind == CHANGED:
            body += struct.pack("<Q", since)
        reply = self._call(kind, body, payload)
        code, self._term = struct.unpack_from("<H6xQ", reply)
        return code, reply[32:]

    def _call(self, kind: int, body: bytes, payload: bytes = b"") -> bytes:
        fields = (0xC5B7, 1, kind, len(body), len(payload))
        crc = crc32c(_HEADER.pack(*fields, 0, 0) + body)
        self._socket.sendall(_HEADER.pack(*fields, crc, 0) + body + payload)
        if not (header := self._input.read(_HEADER.size)):
            raise ConnectionError("closed")
        _, _, kind, body_bytes, payload_bytes, _, _ = _HEADER.unpack(header)
        answer = self._input.read(body_bytes + payload_bytes)
        if kind == _REFUSED:
            raise ConnectionError(answer[2:].decode())
        return answer
