"""Accepts TLS 1.3 and plain connections on one TCP port, and tells them apart by the first byte.

A cluster can therefore adopt TLS while it runs, with no new port. The protocol above decides what
a plain connection may do. Invariant: unfinished handshakes are bounded in number and in time.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import asyncio.sslproto
import ipaddress
import logging
import socket
import ssl
from collections.abc import Callable, Sequence
from functools import partial

from curve_py.access.credential import Credential
from curve_py.access.keyring import Authority
from curve_py.base import clock

HANDSHAKE_SECONDS = 10.0
HANDSHAKES_MAX = 2048
RENEWAL_SECONDS = 3600.0
_CONTEXTS_MAX = 64
_ACCEPTS_PER_TURN = 32
_ACCEPT_PAUSE_SECONDS = 0.2
_TLS_HANDSHAKE = b"\x16"
_log = logging.getLogger(__name__)

# asyncio would fill a buffer of 256 KiB for each TLS connection, and a metaserver has thousands.
asyncio.sslproto.SSLProtocol.max_size = 32 * 1024


def bound_socket(family: socket.AddressFamily, host: str, port: int) -> socket.socket:
    """Raises OSError."""
    # asyncio sets TCP_NODELAY only if the protocol is named. Without it, an answer waits 40 ms.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:  # [::] takes IPv4 too, whatever net.ipv6.bindv6only says
            listener.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        listener.bind((host, port))
        listener.listen(socket.SOMAXCONN)  # early clients wait, and are not refused
        listener.setblocking(False)
    except OSError:
        listener.close()
        raise
    return listener


def unmapped(host: str) -> str:
    """A socket on [::] shows the IPv4 address 10.0.0.1 as ::ffff:10.0.0.1."""
    return str(getattr(ipaddress.ip_address(host), "ipv4_mapped", None) or host)


class OwnCertificates:
    """Issues a port's certificate, and again when it has aged or the authority has changed.

    With `hosts`, the certificate has those names and the address that the client has called.
    """

    def __init__(self, credential: Credential, alpn: str, hosts: Sequence[str] = ()) -> None:
        self._credential = credential
        self._alpn = alpn
        self._hosts = hosts
        self._authority: Authority | None = None
        self._issued_at = 0.0
        self._contexts: dict[tuple[str, ...], ssl.SSLContext] = {}

    def context(self, called: str) -> ssl.SSLContext | None:
        """Returns None while the cluster has no authority."""
        if not (authorities := self._credential.keyring().authorities):
            return None
        is_due = abs(clock.now() - self._issued_at) >= RENEWAL_SECONDS  # a clock can be set back
        if is_due or authorities[0] != self._authority or len(self._contexts) > _CONTEXTS_MAX:
            self._authority, self._issued_at, self._contexts = authorities[0], clock.now(), {}
        hosts = (*self._hosts, unmapped(called)) if self._hosts else ()
        if hosts not in self._contexts:
            from curve_py.access.certificates import server_context  # slow to load

            self._contexts[hosts] = server_context(authorities[0], hosts)
            self._contexts[hosts].set_alpn_protocols([self._alpn])
        return self._contexts[hosts]


class Acceptor:
    """Owns `listener`, and gives each connection to a new `protocol(is_tls)`."""

    def __init__(
        self,
        listener: socket.socket,
        protocol: Callable[[bool], asyncio.Protocol],
        certificates: OwnCertificates | None,
    ) -> None:
        self._listener = listener
        self._protocol = protocol
        self._certificates = certificates
        self._loop = asyncio.get_running_loop()
        self._handshakes: dict[asyncio.Task[None], None] = {}  # the oldest is first
        self._is_closed = False
        self._complaint = ""

    def start(self) -> None:
        if not self._is_closed:
            self._loop.add_reader(self._listener, self._accept)

    async def close(self) -> None:
        """Established connections stay open."""
        if self._is_closed:
            return
        self._is_closed = True
        self._loop.remove_reader(self._listener)
        self._listener.close()
        await asyncio.sleep(0)  # a task must have begun, so that it closes its socket
        for task in self._handshakes:
            task.cancel()
        await asyncio.gather(*self._handshakes, return_exceptions=True)

    def _accept(self) -> None:
        for _ in range(_ACCEPTS_PER_TURN):
            try:
                connection = self._listener.accept()[0]
            except (BlockingIOError, ConnectionError):
                return
            except OSError as error:  # out of descriptors or memory
                self._complain("connections cannot be accepted", error)
                self._loop.remove_reader(self._listener)
                self._loop.call_later(_ACCEPT_PAUSE_SECONDS, self.start)
                return
            if len(self._handshakes) >= HANDSHAKES_MAX:
                # Refusing the newest would let silent connections shut everyone else out.
                del self._handshakes[oldest := next(iter(self._handshakes))]
                self._loop.call_soon(oldest.cancel)
            task = self._loop.create_task(self._establish(connection))
            self._handshakes[task] = None
            task.add_done_callback(lambda done: self._handshakes.pop(done, None))

    async def _establish(self, connection: socket.socket) -> None:
        has_transport = False
        try:
            async with asyncio.timeout(HANDSHAKE_SECONDS):
                first = await self._peek(connection)
                is_tls = first == _TLS_HANDSHAKE
                context = self._context(connection) if is_tls else None
                if first and (context or not is_tls):
                    has_transport = True
                    protocol = partial(self._protocol, is_tls)
                    await self._loop.connect_accepted_socket(protocol, connection, ssl=context)
        except OSError as error:
            _log.debug("a handshake failed", extra={"error": repr(error)})
        finally:
            if not has_transport:
                connection.close()

    async def _peek(self, connection: socket.socket) -> bytes:
        readable = asyncio.Event()
        connection.setblocking(False)
        self._loop.add_reader(connection, readable.set)
        try:
            await readable.wait()
        finally:
            self._loop.remove_reader(connection)
        return connection.recv(1, socket.MSG_PEEK)

    def _context(self, connection: socket.socket) -> ssl.SSLContext | None:
        if self._certificates is None:
            return None
        try:
            return self._certificates.context(connection.getsockname()[0])
        except (OSError, ValueError) as error:
            self._complain("no certificate can be issued with the keyring's authority", error)
            return None

    def _complain(self, message: str, error: Exception) -> None:
        if str(error) != self._complaint:
            self._complaint = str(error)
            _log.error(message, extra={"error": self._complaint})
