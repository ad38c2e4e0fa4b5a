"""gRPC and HTTP in memory, for the servers and clients of one virtual loop.

Only the transport is replaced. Each call is still serialized and signed by the product's channel,
and passes its guard to the real servicer. Every message takes a short random time, so seeds differ
in the order of concurrent calls. There is no TLS, no flow control and no pause before a reconnect.
"""

import asyncio
import contextvars
import errno
import itertools
import os
import random
from functools import partial
from types import SimpleNamespace

import grpc
import httpx
from grpc import StatusCode

from curve_py.base import clock
from curve_py.service import server
from curve_py.service.guard import Admission, GuardInterceptor
from curve_py.service.http import HttpPort
from curve_py.service.relay import Connection
from harness.virtual.threads import block_on

current = None  # the Network of the running simulation


class Network:
    def __init__(self):
        self.servers = {}  # by address
        self.trace = []  # the time, address, method and outcome of each call that has ended
        self._http_ports = {}
        self._ports = itertools.count(20000)

    def install(self, patch):
        async def start_http(port, address, *_):
            self._http_ports[address] = port
            return address

        patch.setitem(globals(), "current", self)
        patch.setattr(server, "Server", partial(_Server, self))
        patch.setattr(server, "_bind_all", self._bind)
        patch.setattr(HttpPort, "start", start_http)
        for library, channel in ((grpc, _BlockingChannel), (grpc.aio, _Channel)):
            patch.setattr(library, "insecure_channel", partial(channel, self))
            patch.setattr(library, "secure_channel", _refuse_tls)

    def addresses(self, count):
        return [f"127.0.0.1:{next(self._ports)}" for _ in range(count)]

    async def get(self, address, path):
        return await self.request("GET", address, path)

    async def request(self, method, address, path, **options):
        transport = httpx.ASGITransport(self._http_ports[address].app)
        async with httpx.AsyncClient(transport=transport) as client:
            return await client.request(method, f"http://{address}{path}", **options)

    def _bind(self, host, port):
        port = port or next(self._ports)
        if f"{host}:{port}" in self.servers:
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        return [SimpleNamespace(getsockname=lambda: (host, port))]


def _refuse_tls(*_):
    raise AssertionError("a test with TLS needs @pytest.mark.real_time")


def _error(code, details, trailers=()):
    return grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(*trailers), details)


def _travel():
    return asyncio.sleep(random.uniform(0.0001, 0.001))


class _Server:
    """curve_py.service.server.Server, and the Relays that its guard asks about connections."""

    def __init__(self, network, credential, metrics, gatekeeper):
        self._network = network
        self._guard = GuardInterceptor(Admission(credential, self, gatekeeper), metrics)
        self._address = None
        self._services = []
        self._connections = {}  # by channel
        self._tasks = {}

    def add_generic_rpc_handlers(self, services):
        self._services += services

    def add_registered_method_handlers(self, service, handlers):
        """Generated code also adds them as generic handlers."""

    def add_listener(self, listener):
        self._address = "{}:{}".format(*listener.getsockname())

    def connection(self, channel):
        return self._connections.setdefault(channel, Connection("127.0.0.1", tls=False))

    def plain_callers(self):
        connections = (each for channel, each in self._connections.items() if channel.is_open)
        return [each.caller for each in connections if each.caller]

    def crowding(self):
        return None

    async def echo(self):
        await asyncio.sleep(0.001)

    async def start(self):
        self._network.servers[self._address] = self

    async def stop(self, grace):
        self._network.servers.pop(self._address, None)
        if self._tasks and grace:
            await asyncio.wait(self._tasks, timeout=grace)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def serve(self, call, body):
        self._tasks[task := asyncio.current_task()] = None
        try:
            handler = await self._guard.intercept_service(self._find, call)
            if handler is None:
                raise _error(StatusCode.UNIMPLEMENTED, "Method not found")
            if handler.response_streaming:
                async for message in handler.unary_stream(body, call):
                    await call.send(handler.response_serializer(message))
            else:
                await call.send(handler.response_serializer(await handler.unary_unary(body, call)))
        finally:
            del self._tasks[task]

    async def _find(self, call):
        return next(filter(None, (each.service(call) for each in self._services)), None)


class _Call:
    """One RPC. The client awaits or iterates it, and the handler gets it as its context."""

    def __init__(self, channel, method, _serialize, deserialize, body, timeout, metadata):
        self.method = method
        self._channel = channel
        self._deserialize = deserialize
        self._metadata = metadata
        self._inbox = asyncio.Queue()  # messages, and then the exception that ends the call
        loop, self._timer = asyncio.get_running_loop(), None
        if timeout is not None:
            self._timer = loop.call_later(timeout, self.fail, StatusCode.DEADLINE_EXCEEDED)
        # A handler must not see the context variables of its client.
        self._task = loop.create_task(self._run(body), context=contextvars.Context())
        channel.calls[self] = self._task

    async def _run(self, body):
        try:
            await _travel()
            if server := self._channel.network.servers.get(self._channel.address):
                await server.serve(self, body)
                self._end(StatusCode.OK, StopAsyncIteration())
        except grpc.aio.AioRpcError as error:
            self._end(error.code(), error)
        except Exception as error:
            self._end(StatusCode.UNKNOWN, _error(StatusCode.UNKNOWN, repr(error)))
        finally:
            self.fail(StatusCode.UNAVAILABLE)  # no server is there, or it has stopped meanwhile

    def _end(self, code, ending):
        channel = self._channel
        if channel.calls.pop(self, None):
            channel.network.trace.append((clock.now(), channel.address, self.method, code.name))
            self._inbox.put_nowait(ending)
            self._task.cancel()
            if self._timer:
                self._timer.cancel()

    def fail(self, code):
        if self in self._channel.calls:
            self._end(code, _error(code, code.value[1]))

    # --- For the client -------------------------------------------------------------------------

    def cancel(self):
        self._end(StatusCode.CANCELLED, asyncio.CancelledError())

    def __await__(self):
        return anext(self).__await__()

    def __aiter__(self):
        return self

    async def __anext__(self):
        try:
            received = await self._inbox.get()
        except asyncio.CancelledError:
            self.cancel()
            raise
        if isinstance(received, BaseException):
            raise received
        return self._deserialize(received)

    # --- For the server -------------------------------------------------------------------------

    async def send(self, message):
        await _travel()
        self._inbox.put_nowait(message)

    async def abort(self, code, details, trailers):
        await _travel()
        raise _error(code, details, trailers)

    def invocation_metadata(self):
        return self._metadata

    def peer(self):
        return self._channel

    def time_remaining(self):
        return self._timer and max(0.0, self._timer.when() - clock.monotonic())


class _Channel:
    """grpc.aio.Channel, as far as curve_py/service/channel.py uses it."""

    def __init__(self, network, target, _options):
        self.network = network
        self.address = target.removeprefix("ipv4:")
        self.calls = {}  # with their tasks
        self.is_open = True

    def unary_unary(self, *method):
        if not self.is_open:
            raise grpc.aio.UsageError("Channel is closed.")
        return partial(_Call, self, *method)

    unary_stream = unary_unary

    async def close(self, grace=None):
        self.is_open = False
        if self.calls and grace:
            await asyncio.wait(self.calls.values(), timeout=grace)
        for call in list(self.calls):
            call.cancel()


class _BlockingChannel:
    """grpc.Channel for worker threads. It has no streams, whose readers are free threads."""

    def __init__(self, *arguments):
        self._channel = _Channel(*arguments)

    def unary_unary(self, *method):
        async def call(body, **options):
            return await self._channel.unary_unary(*method)(body, **options)

        return lambda body, **options: block_on(call(body, **options))

    def close(self):
        self._channel.is_open = False
