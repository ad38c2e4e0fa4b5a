"""gRPC connections through a relay that is slow to connect, or that falls silent."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from curve_py.client.agent import AsyncAgentClient
from curve_py.errors import CurveError, UnavailableError
from curve_py.parsing.addresses import split_address
from curve_py.proto import agent_pb2, meta_pb2
from curve_py.proto.agent_pb2_grpc import NodeAgentServicer, add_NodeAgentServicer_to_server
from curve_py.proto.meta_pb2_grpc import MetaServiceServicer, add_MetaServiceServicer_to_server
from curve_py.service.meta_client import AsyncMetaClient, MetaClient
from curve_py.service.server import listen, make_server

SECRET = b"s" * 32
SET_UP_SECONDS = 0.6
QUIET_SECONDS = 55  # five pings of a client; a server disconnects after three too many
NOTICE_SECONDS = 50  # less than the minute that gRPC waits for a ping's answer by default
RELEASED_CLIENT = (
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.enable_http_proxy", 0),
    ("grpc.http2.bdp_probe", 0),
)
RELEASED_SERVER = (
    ("grpc.http2.bdp_probe", 0),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.min_ping_interval_without_data_ms", 5_000),
)


class Service(MetaServiceServicer, NodeAgentServicer):
    def __init__(self):
        self.watch_ended = asyncio.Event()

    async def GetVolume(self, request, _):
        return meta_pb2.Volume(name=request.name)

    async def List(self, _request, _):
        return agent_pb2.ListDevicesResponse(node_id="n")

    async def WatchVolumeMap(self, _request, _):
        try:
            yield meta_pb2.VolumeMapEvent()
            await asyncio.Event().wait()
        finally:
            self.watch_ended.set()


class Relay:
    """In front of a server of its own. While `is_silent`, it drops all bytes and closes nothing."""

    def __init__(self, target: str, set_up_seconds: float):
        self.service = Service()
        self.target, self.set_up_seconds = target, set_up_seconds
        self.address = ""
        self.is_silent = False
        self.connections = 0
        self.writers: list[asyncio.StreamWriter] = []

    async def serve(self, reader, writer):
        self.connections += 1
        self.writers.append(writer)
        await asyncio.sleep(self.set_up_seconds)
        with contextlib.suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection(*split_address(self.target))
            self.writers.append(far_writer)
            await asyncio.gather(self.copy(reader, far_writer), self.copy(far_reader, writer))

    async def copy(self, reader, writer):
        while data := await reader.read(65536):
            if not self.is_silent:
                writer.write(data)
        if not self.is_silent:
            writer.close()


@contextlib.asynccontextmanager
async def relayed(set_up_seconds: float = 0, socket: Path | None = None) -> AsyncIterator[Relay]:
    server = make_server(None if socket else SECRET)
    relay = Relay(listen(server, "127.0.0.1:0"), set_up_seconds)
    add_MetaServiceServicer_to_server(relay.service, server)
    add_NodeAgentServicer_to_server(relay.service, server)
    await server.start()
    if socket:
        front = await asyncio.start_unix_server(relay.serve, socket)
    else:
        front = await asyncio.start_server(relay.serve, "127.0.0.1", 0)
        relay.address = f"127.0.0.1:{front.sockets[0].getsockname()[1]}"
    try:
        yield relay
    finally:
        front.close()
        for writer in relay.writers:
            writer.close()
        await server.stop(0)


async def test_a_metaserver_that_is_slow_to_connect_is_reached_at_the_first_try():
    async with relayed(SET_UP_SECONDS) as relay, AsyncMetaClient([relay.address], SECRET) as client:
        request = meta_pb2.GetVolumeRequest(name="a")
        assert (await client.ask(relay.address, "GetVolume", request, 30)).name == "a"
        assert relay.connections == 1


async def test_so_is_an_agent(tmp_path):
    socket = tmp_path / "s"
    async with relayed(SET_UP_SECONDS, socket) as relay, AsyncAgentClient(socket) as agent:
        assert (await agent.list()).node_id == "n"
        assert relay.connections == 1


async def test_a_metaserver_that_never_answers_does_not_hold_up_a_call_without_a_time_limit():
    async with relayed() as relay, AsyncMetaClient([relay.address], SECRET) as client:
        relay.is_silent = True
        with pytest.raises(UnavailableError):
            await asyncio.wait_for(watch(client), NOTICE_SECONDS)


async def watch(client: AsyncMetaClient) -> None:
    async for _ in client.stream("WatchVolumeMap", meta_pb2.WatchVolumeMapRequest()):
        pass


def watch_blocking(client: MetaClient) -> None:
    list(client.stream("WatchVolumeMap", meta_pb2.WatchVolumeMapRequest()))


@pytest.mark.long
async def test_quiet_connections_stay_and_silent_ones_end(monkeypatch):
    """Also between this version and 0.1.0. All pairs share one wait."""
    async with contextlib.AsyncExitStack() as stack:
        new, blocking, idle, old_client = [
            await stack.enter_async_context(relayed()) for _ in range(4)
        ]
        with monkeypatch.context() as patched:
            patched.setattr("curve_py.service.server.SERVER_OPTIONS", RELEASED_SERVER)
            old_server, idle_old_server = [
                await stack.enter_async_context(relayed()) for _ in range(2)
            ]
        watches: dict[Relay, asyncio.Task[Any]] = {}

        async def begin(relay):
            client = await stack.enter_async_context(AsyncMetaClient([relay.address], SECRET))
            await client.call("GetVolume", meta_pb2.GetVolumeRequest())
            watches[relay] = asyncio.create_task(watch(client))

        await begin(new)
        await begin(old_server)
        with monkeypatch.context() as patched:
            patched.setattr("curve_py.service.channel._OPTIONS", RELEASED_CLIENT)
            await begin(old_client)
        client = stack.enter_context(MetaClient([blocking.address], SECRET))
        watches[blocking] = asyncio.create_task(asyncio.to_thread(watch_blocking, client))
        resting = [
            stack.enter_context(MetaClient([relay.address], SECRET))
            for relay in (idle, idle_old_server)
        ]

        async def call_resting():
            for client in resting:
                await asyncio.to_thread(client.call, "GetVolume", meta_pb2.GetVolumeRequest())

        await call_resting()
        await asyncio.sleep(QUIET_SECONDS)
        await call_resting()
        assert not any(task.done() for task in watches.values())
        assert [relay.connections for relay in (*watches, idle, idle_old_server)] == [1] * 6

        for relay in watches:
            relay.is_silent = True
        async with asyncio.timeout(NOTICE_SECONDS):
            for relay in (new, blocking, old_server):
                with pytest.raises(UnavailableError):
                    await watches[relay]
            for relay in (new, blocking, old_client):
                await relay.service.watch_ended.wait()
        watches[old_client].cancel()
        with contextlib.suppress(asyncio.CancelledError, CurveError):
            await watches[old_client]
