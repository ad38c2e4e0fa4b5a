"""gRPC servers: one that lets nobody in without a credential, and one on a unix socket that lets in
whoever may open it. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket as sockets
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
from prometheus_client import CollectorRegistry

from curve_py.access.credential import Credential
from curve_py.base.host_errors import listen_remedy, quoted_host_error
from curve_py.errors import ConfigError, ConflictError, CurveError
from curve_py.parsing.addresses import split_address
from curve_py.proto.health_pb2 import Crowding
from curve_py.service.acceptor import Acceptor, OwnCertificates, bound_socket
from curve_py.service.auth import Gatekeeper
from curve_py.service.call_queue import URGENT_METHODS
from curve_py.service.callers import Caller
from curve_py.service.channel import MESSAGE_BYTES_MAX
from curve_py.service.connection_options import SERVER_OPTIONS
from curve_py.service.guard import ECHO_BODY, Admission, GuardInterceptor
from curve_py.service.relay import Relays
from curve_py.service.rpc_metrics import RpcMetrics

GRACE_SECONDS = 2.0
_BIND_REMEDIES: dict[int | None, str] = {
    errno.EADDRINUSE: "Is another process listening there?",
    errno.ENOENT: "Is its directory there?",
}


class Server:
    """A gRPC server behind its TCP ports (relay.py). Servicers are added as to grpc.aio.Server."""

    def __init__(
        self,
        credential: Credential | None,
        metrics: RpcMetrics | None,
        gatekeeper: Gatekeeper | None,
    ) -> None:
        self._relays = Relays()
        self._acceptors: list[Acceptor] = []
        self._own_channel: Any = None
        self._certificates = OwnCertificates(credential, "h2") if credential else None
        admission = Admission(credential, self._relays, gatekeeper) if credential else None
        self._queue = admission.queue if admission else None
        self._grpc: Any = grpc.aio.server(
            interceptors=[GuardInterceptor(admission, metrics)],
            options=(
                ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
                ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
                *SERVER_OPTIONS,
            ),
        )
        self.add_generic_rpc_handlers = self._grpc.add_generic_rpc_handlers
        self.add_insecure_port = self._grpc.add_insecure_port

    def add_registered_method_handlers(self, service: str, handlers: dict[str, Any]) -> None:
        """gRPC keeps a queue for each registered method, and visits all queues for every call. A
        metaserver's ordinary calls therefore share the queue of the generic handlers.
        """
        own = {
            name: handler
            for name, handler in handlers.items()
            if not self._queue or name in URGENT_METHODS or handler.response_streaming
        }
        self._grpc.add_registered_method_handlers(service, own)

    def add_listener(self, listener: sockets.socket) -> None:
        """Raises ConfigError, HostError."""
        self._acceptors.append(Acceptor(listener, self._relays.protocol, self._certificates))
        if len(self._acceptors) == 1:
            try:
                self._grpc.add_insecure_port(self._relays.target)
            except RuntimeError:
                raise _unix_error("gRPC's own unix socket", None) from None

    def plain_callers(self) -> list[Caller]:
        """One for each open connection without TLS that has made an authenticated call."""
        return self._relays.plain_callers()

    def crowding(self) -> Crowding | None:
        """Returns None while the connections are far from their limit."""
        return self._relays.crowding()

    async def echo(self) -> None:
        """Returns once gRPC has delivered a call through the busiest queue of heartbeats."""
        busiest = self._queue.take_busiest() if self._queue else None
        method = busiest or "/curve.v1.MetaService/Heartbeat"
        if self._own_channel is None:
            options = (("grpc.enable_http_proxy", 0), ("grpc.http2.bdp_probe", 0))
            self._own_channel = grpc.aio.insecure_channel(self._relays.target, options)
        with contextlib.suppress(grpc.RpcError):
            await self._own_channel.unary_unary(method)(ECHO_BODY)
        if (task := asyncio.current_task()) and task.cancelling():
            raise asyncio.CancelledError  # gRPC swallows one that arrives together with the answer

    async def start(self) -> None:
        await self._grpc.start()
        for acceptor in self._acceptors:
            acceptor.start()

    async def stop(self, grace: float | None) -> None:
        """Calls that are under way have `grace` seconds to end."""
        for acceptor in self._acceptors:
            await acceptor.close()
        if self._own_channel is not None:
            await self._own_channel.close(None)
        try:
            await self._grpc.stop(grace)
        finally:
            await self._relays.close()


def make_server(
    secret: bytes | Credential | None,
    registry: CollectorRegistry | None = None,
    gatekeeper: Gatekeeper | None = None,
) -> Server:
    """Without services and ports yet. Its calls are counted in `registry`. Without a gatekeeper it
    refuses keys. Without a secret nobody signs: for `listen_unix` only.
    """
    metrics = RpcMetrics(registry) if registry is not None else None
    return Server(Credential.of(secret) if secret else None, metrics, gatekeeper)


def listen(server: Server, address: str) -> str:
    """Binds; returns the address with the port that was taken. Raises ConfigError, HostError."""
    host, port = split_address(address)
    try:
        listeners = _bind_all(host, port)
    except UnicodeError:
        raise ConfigError(f"The gRPC port {address} has no valid host name.") from None
    except OSError as error:
        raise _bind_error(f"The gRPC port {address}", error, port) from None
    for listener in listeners:
        server.add_listener(listener)
    port = listeners[0].getsockname()[1]
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def _bind_all(host: str, port: int) -> list[sockets.socket]:
    """As in gRPC, a wildcard means both families, and a name means each address that works."""
    if host in ("0.0.0.0", "::"):
        try:
            return [bound_socket(sockets.AF_INET6, "::", port)]
        except OSError:
            return [bound_socket(sockets.AF_INET, "0.0.0.0", port)]
    listeners, failures = [], []
    for family, *_, address in sockets.getaddrinfo(host, port, type=sockets.SOCK_STREAM):
        try:
            listeners.append(bound_socket(family, str(address[0]), port))
            port = listeners[0].getsockname()[1]
        except OSError as error:
            failures.append(error)
    if not listeners:
        raise failures[0]
    return listeners


def check_socket_is_free(path: Path) -> None:
    """`listen_unix` replaces the socket, which would cut a running service off from its callers."""
    with sockets.socket(sockets.AF_UNIX) as probe, contextlib.suppress(OSError):
        probe.setblocking(False)
        probe.connect(str(path))
        raise ConflictError(
            f"Another process serves the socket {path}.", "Stop it, or choose another path."
        )


def listen_unix(server: Server | grpc.aio.Server, socket: Path) -> None:
    """Binds; only the owner may connect. The socket of a server that was killed is replaced.

    Raises ConfigError, HostError.
    """
    mask = os.umask(0o077)
    try:
        socket.unlink(missing_ok=True)
        port = server.add_insecure_port(f"unix:{socket}")
    except (OSError, RuntimeError):
        port = 0
    finally:
        os.umask(mask)
    if not port:
        raise _unix_error(f"The socket {socket}", socket)


def _unix_error(what: str, path: Path | None) -> CurveError:
    """gRPC does not say why it cannot bind, so this tries the same and asks the kernel."""
    try:
        with sockets.socket(sockets.AF_UNIX) as probe:
            if path is not None:
                path.unlink(missing_ok=True)
                probe.bind(str(path))
                path.unlink()
    except OSError as error:
        error.filename = str(path) if path else None
        return _bind_error(what, error, None)
    return ConfigError(f"{what} cannot be used.", "gRPC's lines in the log say why.")


def _bind_error(what: str, error: OSError, port: int | None) -> CurveError:
    message = f"{what} cannot be used: {error.strerror or error}."
    remedy = _BIND_REMEDIES.get(error.errno) or listen_remedy(message)
    if error.errno == errno.EADDRINUSE and port == 0:
        remedy = "This host has no free port: widen the sysctl net.ipv4.ip_local_port_range."
    if error.errno == errno.EACCES and port is not None:
        return ConfigError(message, "A port below 1024 needs root or CAP_NET_BIND_SERVICE.")
    return quoted_host_error(message, error) or ConfigError(message, remedy)
