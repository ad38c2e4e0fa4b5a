"""Decides, in a metaserver's Pod, whether its empty directory may form the cluster (R1).

The metaserver keeps a random token on its own volume and offers it over HTTP. It is a founder only
if the operator writes that token into the founding record (founding.py). A volume that is lost
takes its token with it, so its successor is never a founder. Blocks.
"""

from __future__ import annotations

import secrets
import socket
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from curve_py.base.files import write_durably

TOKEN_ROUTE = "/founding-token"
_TOKEN_BYTES = 16
_POLL_SECONDS = 0.2


def is_founder(token_file: Path, record_file: Path, host: str, port: int) -> bool:
    """Offers the token until the founding record is there. Raises OSError."""
    token = _durable_token(token_file)
    with _token_server(token, host, port) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        while not record_file.exists():
            time.sleep(_POLL_SECONDS)
        server.shutdown()
    return token in record_file.read_text().split()


def _durable_token(path: Path) -> str:
    if path.exists() and len(token := path.read_text(errors="replace")) == 2 * _TOKEN_BYTES:
        return token
    token = secrets.token_hex(_TOKEN_BYTES)
    write_durably(path, token)
    return token


def _token_server(token: str, host: str, port: int) -> ThreadingHTTPServer:
    class Handler(BaseHTTPRequestHandler):
        timeout = 5

        def do_GET(self) -> None:
            # Probes ask the same port, and must find a waiting metaserver not ready.
            self.send_response(200 if self.path == TOKEN_ROUTE else 503)
            self.end_headers()
            if self.path == TOKEN_ROUTE:
                self.wfile.write(token.encode())

        def log_message(self, *_: object) -> None:
            pass

    class Server(ThreadingHTTPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET

    return Server((host, port), Handler)
