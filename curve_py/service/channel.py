"""gRPC channels that sign every call, and use TLS exactly when their credential trusts a CA.

A channel here looks like grpc.Channel (or grpc.aio.Channel) to generated stubs. It serializes the
request itself, because the signature is over the bytes that travel. When the trusted CAs change, it
connects anew: calls finish on the old connection, and streams send their request again on the new
one. Any thread for SignedChannel; the asyncio loop for AsyncSignedChannel.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import threading
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import grpc
import grpc.aio

from curve_py.access.anchors import anchors
from curve_py.access.credential import Credential
from curve_py.access.server_name import SERVER_NAME
from curve_py.base import clock
from curve_py.errors import InvalidError
from curve_py.parsing.addresses import split_address
from curve_py.service.callers import actor_metadata
from curve_py.service.channel_watch import watch
from curve_py.service.connection_options import Options, channel_options
from curve_py.service.forks import before_connecting
from curve_py.service.signer import Signer

MESSAGE_BYTES_MAX = 64 * 1024 * 1024  # 150,000 copysets with their replicas
_RESENDS_MAX = 3
_OPTIONS = (
    ("grpc.max_send_message_length", MESSAGE_BYTES_MAX),
    ("grpc.max_receive_message_length", MESSAGE_BYTES_MAX),
    # A server that comes back is to be found within a fraction of a second.
    *channel_options(first_pause_ms=100, pause_ms_max=1_000),
)


def target_of(address: str) -> str:
    """gRPC's name for "10.0.0.1:7100" or "[::1]:7100"; host names stay as they are."""
    try:
        version = ipaddress.ip_address(split_address(address)[0]).version
    except (InvalidError, ValueError):
        return address
    return f"ipv{version}:{address}"


@dataclass(eq=False, slots=True)
class _Link:
    """The gRPC channel for one set of trusted CAs, and the calls that are under way on it."""

    trusted: str
    channel: Any
    calls: set[_Call] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class _Method:
    name: str
    serialize: Callable[[Any], bytes]
    deserialize: Callable[[bytes], Any]


class _Call:
    """One call of a stub. It is sent again if the server has refused it only for its signature."""

    def __init__(
        self,
        channel: _SigningChannel,
        method: _Method,
        request: Any,
        timeout: float | None = None,
        **options: Any,
    ) -> None:
        self._channel = channel
        self._method = method
        self._body = method.serialize(request)
        if len(self._body) > MESSAGE_BYTES_MAX:  # signing it could outlast the call's deadline
            message = f"The request is too large: it has more than {MESSAGE_BYTES_MAX} bytes."
            raise InvalidError(message, "Shorten its names or lists.")
        self._deadline = None if timeout is None else clock.monotonic() + timeout
        self._metadata = (*(options.pop("metadata", None) or ()), actor_metadata())
        self._options = options
        self._held = channel.credential.held()
        self._resends = 0
        self._stream: Any = None
        self._is_cancelled = False

    def answer(self) -> Any:
        while True:
            with self._attempt() as link:
                return self._send(link.channel.unary_unary)

    async def async_answer(self) -> Any:
        while True:
            with self._attempt() as link:
                return await self._send(link.channel.unary_unary)

    def __iter__(self) -> Iterator[Any]:
        while True:
            with self._attempt() as link:
                yield from self._open_stream(link)
                return

    async def __aiter__(self) -> AsyncIterator[Any]:
        while True:
            with self._attempt() as link:
                async for message in self._open_stream(link):
                    yield message
                return

    def cancel(self) -> None:
        self._is_cancelled = True
        self.interrupt()

    def interrupt(self) -> None:
        """Takes a stream off its connection."""
        if stream := self._stream:
            stream.cancel()

    def _open_stream(self, link: _Link) -> Any:
        self._stream = self._send(link.channel.unary_stream)
        if self._is_cancelled or self._channel.has_replaced(link):  # by another thread, meanwhile
            self.interrupt()
        return self._stream

    def _send(self, multicallable: Any) -> Any:
        signature = self._channel.signer.sign(self._held, self._method.name, self._body)
        timeout = None if self._deadline is None else max(0, self._deadline - clock.monotonic())
        target = multicallable(self._method.name, None, self._method.deserialize)
        return target(
            self._body, timeout=timeout, metadata=(*self._metadata, *signature), **self._options
        )

    @contextlib.contextmanager
    def _attempt(self) -> Iterator[_Link]:
        """Suppresses the failures after which the call is to be sent again."""
        self._held = self._channel.credential.held()
        link = self._channel.enter(self)
        try:
            yield link
        except grpc.RpcError as error:
            if not (error.code() is grpc.StatusCode.CANCELLED and self._must_move(link)):
                self._resends += 1
                signer = self._channel.signer
                if (
                    self._channel.is_closed
                    or self._resends > _RESENDS_MAX
                    or not signer.learns_from(error, self._held)
                ):
                    raise
        except asyncio.CancelledError:  # grpc.aio also ends an interrupted stream with this
            task = asyncio.current_task()
            if (task and task.cancelling()) or not self._must_move(link):
                raise
        finally:
            self.interrupt()
            self._stream = None
            self._channel.leave(self, link)

    def _must_move(self, link: _Link) -> bool:
        return (
            self._stream is not None and not self._is_cancelled and self._channel.has_replaced(link)
        )


class _SigningChannel(ABC):
    _library: Any

    def __init__(self, address: str, secret: bytes | Credential, options: Options = ()) -> None:
        self.credential = Credential.of(secret)
        self.signer = Signer(self.credential)
        self.is_closed = False
        self._target = target_of(address)
        self._options = (*_OPTIONS, *options)
        self._lock = threading.RLock()  # a signal handler may close the channel
        self._link = self._connect(anchors(self.credential.held()))
        self._draining: set[_Link] = set()
        if secret is self.credential:  # mere bytes never change
            watch.add(self._check)

    def unary_unary(
        self,
        method: str,
        request_serializer: Any = None,
        response_deserializer: Any = None,
        **_: Any,
    ) -> Callable[..., Any]:
        call = partial(_Call, self, _Method(method, request_serializer, response_deserializer))
        return lambda *arguments, **options: self._answer(call(*arguments, **options))

    def unary_stream(
        self,
        method: str,
        request_serializer: Any = None,
        response_deserializer: Any = None,
        **_: Any,
    ) -> Callable[..., Any]:
        return partial(_Call, self, _Method(method, request_serializer, response_deserializer))

    def enter(self, call: _Call) -> _Link:
        with self._lock:
            self._follow()
            self._link.calls.add(call)
            return self._link

    def leave(self, call: _Call, link: _Link) -> None:
        with self._lock:
            link.calls.discard(call)
            self._close_if_drained(link)

    def has_replaced(self, link: _Link) -> bool:
        return link is not self._link and not self.is_closed

    def _connect(self, trusted: str) -> _Link:
        before_connecting()
        if not trusted:
            return _Link("", self._library.insecure_channel(self._target, self._options))
        authorities = grpc.ssl_channel_credentials(trusted.encode())
        options = (*self._options, ("grpc.ssl_target_name_override", SERVER_NAME))
        return _Link(trusted, self._library.secure_channel(self._target, authorities, options))

    def _follow(self) -> None:
        with self._lock:
            trusted = anchors(self.credential.held())
            if self.is_closed or trusted == self._link.trusted:
                return
            old, self._link = self._link, self._connect(trusted)
            self._draining.add(old)
            for call in old.calls.copy():
                call.interrupt()
            self._close_if_drained(old)

    def _close_if_drained(self, link: _Link) -> None:
        if link in self._draining and not link.calls:
            self._draining.remove(link)
            self._close_link(link)

    def _begin_close(self) -> list[_Link]:
        watch.remove(self._check)
        with self._lock:
            self.is_closed = True
            draining, self._draining = self._draining, set()
            return [self._link, *draining]

    @abstractmethod
    def _answer(self, call: _Call) -> Any: ...

    @abstractmethod
    def _check(self) -> None:
        """Follows the credential. Runs on the thread of channel_watch.py."""

    @abstractmethod
    def _close_link(self, link: _Link) -> None: ...


class SignedChannel(_SigningChannel):
    """For blocking stubs."""

    _library = grpc

    def close(self) -> None:
        for link in self._begin_close():
            self._close_link(link)

    def _answer(self, call: _Call) -> Any:
        return call.answer()

    def _check(self) -> None:
        self._follow()

    def _close_link(self, link: _Link) -> None:
        link.channel.close()


class AsyncSignedChannel(_SigningChannel):
    """For asyncio stubs."""

    _library = grpc.aio

    def __init__(self, address: str, secret: bytes | Credential, options: Options = ()) -> None:
        self._loop = asyncio.get_running_loop()
        self._closing: set[asyncio.Task[None]] = set()
        super().__init__(address, secret, options)

    async def close(self, grace_seconds: float | None = None) -> None:
        """Calls that are under way have so long to end."""
        for link in self._begin_close():
            await link.channel.close(grace_seconds)
        await asyncio.gather(*self._closing)

    def _answer(self, call: _Call) -> Any:
        return call.async_answer()

    def _check(self) -> None:
        if anchors(self.credential.held()) != self._link.trusted:
            with contextlib.suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(self._follow)

    def _close_link(self, link: _Link) -> None:
        task = self._loop.create_task(link.channel.close())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)
