"""Answers the API server's requests for the logs of Pods, in place of all kubelets."""

from __future__ import annotations

import contextlib
import sys

from harness.kubernetes.small.sandbox import ROUTER, Process

_PORT = 10250
_PROGRAM = f"""
import http.server, ssl, sys

class Logs(http.server.SimpleHTTPRequestHandler):
    def translate_path(self, path):  # /containerLogs/NAMESPACE/POD/CONTAINER
        return sys.argv[1] + "/logs/" + path.split("/")[3] + ".log"

tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(sys.argv[1] + "/certificate", sys.argv[1] + "/key")
server = http.server.socketserver.TCPServer(("{ROUTER}", {_PORT}), Logs)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


@contextlib.contextmanager
def serving_logs(bed):
    """For the nodes that the bed has at this moment."""
    status = {
        "addresses": [{"type": "InternalIP", "address": ROUTER}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": _PORT}},
    }
    for node in bed.machines:
        bed.api.patch("nodes", f"{node}/status", {"status": status})
    command = [sys.executable, "-c", _PROGRAM, bed.directory]
    server = Process(bed.sandbox.prefix, command, bed.sandbox.logs / "log-server.log")
    try:
        yield
    finally:
        server.kill()
