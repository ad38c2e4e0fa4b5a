"""The HTTP port of a service: /metrics for Prometheus, /healthz for whoever restarts it, and
/readyz for whoever waits for it before another one is stopped.

These routes need no credential: they show counters and no data, and change nothing.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import uvicorn
from fastapi import FastAPI, Response
from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, generate_latest

from curve_py.errors import ConfigError
from curve_py.volume_map import split_address

_GRACE_SECONDS = 2  # for answers under way when it ends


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
        self.app = FastAPI(docs_url=None, redoc_url=None, openapi_url=None)
        self._registry = registry
        self._health = health
        self._readiness = readiness or health
        self._server: _Server | None = None
        self._task: asyncio.Task[None] | None = None
        self.app.add_api_route("/metrics", self._metrics, methods=["GET"])
        self.app.add_api_route("/healthz", self._healthz, methods=["GET"])
        self.app.add_api_route("/readyz", self._readyz, methods=["GET"])

    async def start(self, address: str) -> str:
        """Returns the address that is listened on. Raises ConfigError."""
        if not address:
            return ""
        host, port = split_address(address)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            listener = _bound_socket(family, host, port)
        except OSError as error:
            raise ConfigError(
                f"The HTTP port {address} cannot be used: {error.strerror or error}."
            ) from None
        config = uvicorn.Config(
            self.app,
            log_config=None,
            access_log=False,
            lifespan="off",
            date_header=False,
            timeout_graceful_shutdown=_GRACE_SECONDS,  # who does not read holds up nobody
        )
        self._server = _Server(config)
        self._task = asyncio.create_task(self._server.serve(sockets=[listener]))
        shown = f"[{host}]" if family == socket.AF_INET6 else host
        return f"{shown}:{listener.getsockname()[1]}"

    async def close(self) -> None:
        if self._server and self._task:
            self._server.end()
            with contextlib.suppress(asyncio.CancelledError):
                await self._task

    async def _metrics(self) -> Response:
        return Response(generate_latest(self._registry), media_type=CONTENT_TYPE_LATEST)

    async def _healthz(self) -> Response:
        return _answer(self._health())

    async def _readyz(self) -> Response:
        return _answer(self._readiness())


def _bound_socket(family: socket.AddressFamily, host: str, port: int) -> socket.socket:
    """Raises OSError."""
    # asyncio sets TCP_NODELAY only if the protocol is named. Without it, an answer waits 40 ms.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:  # [::] takes IPv4 too, whatever net.ipv6.bindv6only says
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listener.bind((host, port))
        listener.listen()  # clients that come before uvicorn has started wait, and are not refused
    except OSError:
        listener.close()
        raise
    return listener


def _answer(health: Health) -> Response:
    return Response(health.text + "\n", 200 if health.ok else 503, media_type="text/plain")
