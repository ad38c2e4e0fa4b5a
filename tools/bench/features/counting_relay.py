"""A TCP relay before an S3 server on plain HTTP, which counts the requests and the bytes sent.

It runs on threads of its own.
"""

from __future__ import annotations

import contextlib
import socket
import socketserver
import threading
from collections.abc import Iterator

_IN_EACH_REQUEST = b"\r\nX-Amz-Date: "
_PIECE_BYTES = 256 * 1024


class _Connection(socketserver.BaseRequestHandler):
    server: CountingRelay

    def handle(self) -> None:
        with contextlib.suppress(OSError), socket.create_connection(self.server.target) as upstream:
            for each in (upstream, self.request):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self._answer, args=(upstream,), daemon=True).start()
            while piece := self.request.recv(_PIECE_BYTES):
                self.server.count(piece)
                upstream.sendall(piece)
            upstream.shutdown(socket.SHUT_RDWR)

    def _answer(self, upstream: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while piece := upstream.recv(_PIECE_BYTES):
                self.request.sendall(piece)
            self.request.shutdown(socket.SHUT_RDWR)


class CountingRelay(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, host: str, port: int) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.target, self.url = (host, port), f"http://127.0.0.1:{self.server_address[1]}"
        self.requests = self.sent_bytes = 0
        self._lock = threading.Lock()

    def count(self, piece: bytes) -> None:
        with self._lock:
            self.requests += piece.count(_IN_EACH_REQUEST)
            self.sent_bytes += len(piece)


@contextlib.contextmanager
def counting_relay(endpoint: str) -> Iterator[CountingRelay]:
    host, _, port = endpoint.removeprefix("http://").partition(":")
    with CountingRelay(host, int(port)) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        try:
            yield relay
        finally:
            relay.shutdown()
