"""The HTTP port of a service: /metrics for Prometheus, /healthz for whoever restarts it, and
/readyz for whoever waits for it before another one is stopped.

These routes need no credential: they show counters and no data, and change nothing. The port of
a metaserver or chunkserver also takes TLS, which a strict cluster requires for its other routes.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import socket
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

import uvicorn
from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, generate_latest
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.types import Receive, Scope, Send
from uvicorn.middleware.proxy_headers import ProxyHeadersMiddleware

from curve_py.access.credential import Credential
from curve_py.base import supervisor
from curve_py.base.host_errors import listen_remedy
from curve_py.errors import ConfigError
from curve_py.parsing.addresses import split_address
from curve_py.service.acceptor import Acceptor, OwnCertificates, bound_socket

_GRACE_SECONDS = 2  # for answers under way when it ends
# Longer than clients and proxies keep an idle connection, so that no request meets its closing.
_KEEP_ALIVE_SECONDS = 100
_RETRY_SECONDS = 2
_PLAIN_PATHS = ("/metrics", "/healthz", "/readyz", "/join")  # joining has its own encryption
_NEEDS_TLS = {
    "kind": "not_found",
    "message": "This cluster is strict, and serves the API and the dashboard only over TLS.",
    "remedy": "Use https:// with the same port.",
}
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class Health:
    ok: bool
    text: str


class _Server(uvicorn.Server):
    """Leaves the signals to the service, and sleeps while nobody asks: uvicorn's own loop looks ten
    times a second whether it is to end.
    """

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        self._ending = asyncio.Event()

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield

    async def main_loop(self) -> None:
        await self.on_tick(0)  # makes the headers that every answer has
        await self._ending.wait()

    def protocol(self, _is_tls: bool) -> asyncio.Protocol:
        create: Callable[..., asyncio.Protocol] = self.config.http_protocol_class
        return create(config=self.config, server_state=self.server_state, app_state={})

    def end(self) -> None:
        self.should_exit = True
        self._ending.set()


class HttpPort:
    """Serves `registry`, `health` and `readiness` (the same when left away) until closed.

    Does nothing when the address is empty.
    """

    def __init__(
        self,
        registry: CollectorRegistry,
        health: Callable[[], Health],
        readiness: Callable[[], Health] | None = None,
    ) -> None:
        self.app = Starlette()  # importing FastAPI would take a quarter of a service's start
        self._routes: Any = self.app
        self._registry = registry
        self._health = health
        self._readiness = readiness or health
        self._server: _Server | None = None
        self._credential: Credential | None = None
        self._acceptor: Acceptor | None = None
        self._task: asyncio.Task[None] | None = None
        self._retrying: asyncio.Task[None] | None = None
        self.app.add_route("/metrics", self._metrics)
        self.app.add_route("/healthz", self._healthz)
        self.app.add_route("/readyz", self._readyz)

    async def start(
        self, address: str, credential: Credential | None = None, names: Sequence[str] = ()
    ) -> str:
        """Returns the address that is listened on. Raises ConfigError.

        With a server's `credential` the port also takes TLS. `names` go into its certificate.
        """
        if not address:
            return ""
        host, port = split_address(address)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            listener = bound_socket(family, host, port)
        except OSError as error:
            raise ConfigError(
                f"The HTTP port {address} cannot be used: {error.strerror or error}.",
                listen_remedy(str(error)),
            ) from None
        config = uvicorn.Config(
            self._route,
            interface="asgi3",
            proxy_headers=False,  # _route applies them, after it has seen the real scheme
            log_config=None,
            access_log=False,
            lifespan="off",
            date_header=False,
            timeout_keep_alive=_KEEP_ALIVE_SECONDS,
            timeout_graceful_shutdown=_GRACE_SECONDS,  # who does not read holds up nobody
        )
        config.load()
        self._routes = ProxyHeadersMiddleware(self._routes, config.forwarded_allow_ips)
        self._credential = credential
        self._server = _Server(config)
        self._task = supervisor.start(self._server.serve(sockets=[]))
        hosts = [*names, host, socket.gethostname(), "localhost", "127.0.0.1", "::1"]
        certificates = OwnCertificates(credential, "http/1.1", hosts) if credential else None
        self._acceptor = Acceptor(listener, self._server.protocol, certificates)
        self._acceptor.start()
        shown = f"[{host}]" if family == socket.AF_INET6 else host
        return f"{shown}:{listener.getsockname()[1]}"

    async def start_when_free(self, address: str) -> str:
        """Like `start`, for a service whose I/O must not depend on its metrics.

        If the address cannot be used now, returns "" and keeps trying until `close`.
        """
        try:
            return await self.start(address)
        except ConfigError as error:
            _log.warning("no metrics until the HTTP port can be used", extra={"error": str(error)})
        self._retrying = supervisor.start(self._retry(address))
        return ""

    async def _retry(self, address: str) -> None:
        while self._server is None:
            await asyncio.sleep(_RETRY_SECONDS)
            with contextlib.suppress(ConfigError):
                _log.info("the HTTP port is open", extra={"http": await self.start(address)})

    async def close(self) -> None:
        if self._retrying:
            await supervisor.cancel([self._retrying])
        if self._server and self._task and self._acceptor:
            await self._acceptor.close()
            self._server.end()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task

    async def _route(self, scope: Scope, receive: Receive, send: Send) -> None:
        is_allowed = scope["scheme"] == "https" or scope["path"] in _PLAIN_PATHS
        if is_allowed or self._credential is None or not self._credential.keyring().is_strict:
            await self._routes(scope, receive, send)
        else:
            await JSONResponse({"error": _NEEDS_TLS}, 404)(scope, receive, send)

    async def _metrics(self, request: Request) -> Response:
        return Response(generate_latest(self._registry), media_type=CONTENT_TYPE_LATEST)

    async def _healthz(self, request: Request) -> Response:
        return _answer(self._health())

    async def _readyz(self, request: Request) -> Response:
        return _answer(self._readiness())


def _answer(health: Health) -> Response:
    return Response(health.text + "\n", 200 if health.ok else 503, media_type="text/plain")
