"""Relays the connections of a TCP port to gRPC, which listens on a unix socket in this process.

grpcio can neither serve TLS and plain connections on one port nor refuse TLS 1.2, so acceptor.py
terminates TLS. The unix socket is abstract, which needs no writable directory and leaves no file.
Invariant: a call is served only if its peer is the random name of an open relay, so another local
process gains nothing from that socket. The relays never use up the process's descriptors: at their
limit, a new connection displaces one of the address that has most. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import math
import resource
import secrets
import socket
from dataclasses import dataclass
from typing import cast

from curve_py.base import clock
from curve_py.errors import UnavailableError
from curve_py.proto.health_pb2 import Crowding
from curve_py.service.acceptor import unmapped
from curve_py.service.callers import Caller

_SCHEME = "unix-abstract:"
_FLUSH_SECONDS = 10.0  # for the last bytes to a client that reads slowly
_STOP_SECONDS = 0.2
# A connection takes three: its TCP socket and both ends of the unix socket. The fourth is left for
# everything else that the process opens.
_DESCRIPTORS_PER_CONNECTION = 4
_CROWDED_PERCENT = 80
_COMPLAINT_SECONDS = 60.0
_log = logging.getLogger(__name__)


@dataclass(slots=True)
class Connection:
    address: str
    tls: bool
    caller: Caller | None = None  # of its latest authenticated call


class _End(asyncio.Protocol):
    """Writes what it receives to the other end, and stops reading while that end is congested."""

    def __init__(self, other: _End | None = None) -> None:
        self.other: _End = other or _End(self)
        self.transport: asyncio.Transport | None = None
        self.lost = asyncio.Event()
        self._early: list[bytes] = []  # from the few turns before this end has its transport

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.transport.write(b"".join(self._early))
        self._early.clear()
        if self.other.lost.is_set():
            self.transport.close()

    def data_received(self, data: bytes) -> None:
        if self.other.transport is None:
            self.other._early.append(data)
        elif not self.other.transport.is_closing():
            self.other.transport.write(data)

    def pause_writing(self) -> None:
        if source := self.other._open_transport():
            source.pause_reading()

    def resume_writing(self) -> None:
        if source := self.other._open_transport():
            source.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost.set()
        if other := self.other._open_transport():
            other.close()

    def abort(self) -> None:
        if self.transport is not None and not self.lost.is_set():
            self.transport.abort()

    def _open_transport(self) -> asyncio.Transport | None:
        if self.transport is None or self.lost.is_set() or self.transport.is_closing():
            return None
        return self.transport


class _ClientEnd(_End):
    def __init__(self, relays: Relays, is_tls: bool) -> None:
        super().__init__()
        self._relays = relays
        self._is_tls = is_tls

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        if peer := transport.get_extra_info("peername"):
            self._relays.open(self, Connection(unmapped(peer[0]), self._is_tls))
        else:  # the client has reset the connection already
            self.abort()


class Relays:
    """The open connections of one gRPC server, which must listen on `target`."""

    def __init__(self) -> None:
        self.target = _new_name()
        self._connections: dict[str, Connection] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        # By address and name. The connection whose last call began longest ago is first.
        self._clients: dict[str, dict[str, _End]] = {}
        self._client_count = 0
        self._complained_at = -math.inf

    def protocol(self, is_tls: bool) -> asyncio.Protocol:
        return _ClientEnd(self, is_tls)

    def open(self, client: _End, connection: Connection) -> None:
        if self._client_count >= connections_max():
            self._displace_one()
        name = _new_name()
        self._clients.setdefault(connection.address, {})[name] = client
        self._client_count += 1
        task = asyncio.create_task(self._relay(name, client, connection))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def connection(self, peer: str) -> Connection:
        """`peer` is what gRPC says about a call. Raises UnavailableError."""
        if peer not in self._connections:
            raise UnavailableError("The call belongs to no open connection of the server's port.")
        connection = self._connections[peer]
        if peer in (clients := self._clients.get(connection.address, {})):
            clients[peer] = clients.pop(peer)
        return connection

    def crowding(self) -> Crowding | None:
        """Returns None while the connections are far from their limit."""
        limit = connections_max()
        if 100 * self._client_count < _CROWDED_PERCENT * limit:
            return None
        address = self._busiest_address()
        return Crowding(
            count=self._client_count,
            limit=limit,
            busiest_address=address,
            busiest_count=len(self._clients[address]),
        )

    def plain_callers(self) -> list[Caller]:
        return [each.caller for each in self._connections.values() if each.caller and not each.tls]

    async def close(self) -> None:
        """Call it after gRPC has stopped. The last answers still go out."""
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=_STOP_SECONDS)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _busiest_address(self) -> str:
        return max(self._clients, key=lambda address: len(self._clients[address]))

    def _displace_one(self) -> None:
        """A client that is still in use connects again, and repeats its calls."""
        address = self._busiest_address()
        if clock.monotonic() - self._complained_at >= _COMPLAINT_SECONDS:
            self._complained_at = clock.monotonic()
            _log.warning(
                "connections are at their limit, so those of the busiest address are closed",
                extra={"address": address, "limit": connections_max()},
            )
        name, client = next(iter(self._clients[address].items()))
        self._forget(address, name)
        client.abort()

    def _forget(self, address: str, name: str) -> None:
        if self._clients.get(address, {}).pop(name, None):
            self._client_count -= 1
            if not self._clients[address]:
                del self._clients[address]

    async def _relay(self, name: str, client: _End, connection: Connection) -> None:
        server = client.other
        try:
            self._connections[name] = connection
            inner = _connect(name, self.target)
            await asyncio.get_running_loop().create_unix_connection(lambda: server, sock=inner)
            await server.lost.wait()
            del self._connections[name]
            async with asyncio.timeout(_FLUSH_SECONDS):
                await client.lost.wait()
        except OSError:
            pass  # the client sees its connection close, and tries again
        finally:
            self._connections.pop(name, None)
            self._forget(connection.address, name)
            client.abort()
            server.abort()


def connections_max() -> int:
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0] // _DESCRIPTORS_PER_CONNECTION


def _new_name() -> str:
    return f"{_SCHEME}curve-{secrets.token_hex(16)}"


def _connect(name: str, target: str) -> socket.socket:
    """Never blocks. Raises OSError."""
    inner = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        inner.bind(name.replace(_SCHEME, "\0"))
        inner.connect(target.replace(_SCHEME, "\0"))
    except OSError:
        inner.close()
        raise
    return inner
