"""Open volumes of the client library, with a stand-in for the native node."""

from __future__ import annotations

import asyncio
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pickle import PickleBuffer
from types import SimpleNamespace
from typing import Any

import pytest
from harness.wait import eventually_async

from curve_py.client import AsyncCluster, AttachMode, Cluster
from curve_py.client.core import async_connection
from curve_py.client.core.native import READ, WRITE, VolumeNode, start_node
from curve_py.client.core.volume import Volume
from curve_py.errors import ClosedError, ConfigError, InvalidError
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volume_map import MapCopyset, MapStore, VolumeMap, encode

SECRET = b"k" * 32


def no_node(secret: bytes) -> Any:
    raise ConfigError("The native part of the client cannot be loaded.")


def test_nobody_loses_a_volume_that_cannot_be_opened_here(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []

    def call(method: str, request: Any, seconds: float) -> Any:
        asked.append(method)
        return pb.AttachVolumeResponse()  # its map is none

    with Cluster(["127.0.0.1:1"], SECRET) as cluster:
        monkeypatch.setattr(cluster.client, "call", call)
        with monkeypatch.context() as patched:
            patched.setattr("curve_py.client.core.native.start_node", no_node)
            with pytest.raises(ConfigError):
                cluster.volumes().open("v")
        assert asked == []
        with pytest.raises(InvalidError):
            cluster.volumes().open("v")
        assert asked == ["AttachVolume", "DetachVolume"]


async def test_nor_with_asyncio(monkeypatch: pytest.MonkeyPatch) -> None:
    asked = []

    async def call(method: str, request: Any, seconds: float) -> Any:
        asked.append(method)
        return pb.AttachVolumeResponse()

    async with AsyncCluster(["127.0.0.1:1"], SECRET) as cluster:
        monkeypatch.setattr(cluster.client, "call", call)
        with monkeypatch.context() as patched:
            patched.setattr(async_connection, "start_node", no_node)
            with pytest.raises(ConfigError):
                await cluster.volumes().open("v")
        assert asked == []
        with pytest.raises(InvalidError):
            await cluster.volumes().open("v")
        assert asked == ["AttachVolume", "DetachVolume"]
        # Whoever continues an attachment tries again with it.
        with pytest.raises(InvalidError):
            await cluster.volumes().attach(
                pb.AttachVolumeRequest(continues_attachment_id=7), AttachMode.EXCLUSIVE
            )
        assert asked[2:] == ["AttachVolume"]


def opened(node: Any, detach: Callable[[], None] = lambda: None, encoded: bytes = b"") -> Volume:
    watcher: Any = SimpleNamespace(close=lambda: None)
    attached: Any = SimpleNamespace(encoded_map=encoded)
    return Volume(
        node, "v", AttachMode.EXCLUSIVE, attached, lambda *_: watcher, detach, lambda size: None
    )


def test_whoever_closes_a_volume_it_is_detached_afterwards() -> None:
    node = SimpleNamespace(open_volume=lambda encoded: 1, close_volume=lambda handle: None)
    detaching, may_detach = threading.Event(), threading.Event()

    def detach() -> None:
        detaching.set()
        may_detach.wait()

    volume = opened(node, detach)
    closing = [threading.Thread(target=volume.close) for _ in range(2)]
    closing[0].start()
    detaching.wait()
    closing[1].start()
    closing[1].join(0.1)
    assert closing[1].is_alive()
    may_detach.set()
    for thread in closing:
        thread.join()
    volume.close()


def test_a_volume_that_cannot_be_watched_is_closed_again() -> None:
    closed: list[int] = []
    node: Any = SimpleNamespace(open_volume=lambda encoded: 7, close_volume=closed.append)
    attached: Any = SimpleNamespace(encoded_map=b"")

    def watch(*_: Any) -> Any:
        raise RuntimeError("can't start new thread")

    with pytest.raises(RuntimeError):
        Volume(node, "v", AttachMode.EXCLUSIVE, attached, watch, lambda: None, lambda size: None)
    assert closed == [7]


@pytest.fixture
def unreachable() -> Iterator[tuple[VolumeNode, bytes]]:
    """A native node, and the map of a volume whose chunkservers are not there."""
    stores = (MapStore(b"A" * 16, "127.0.0.1:1"),)
    copysets = (MapCopyset((0,), 0),)
    node = start_node(SECRET)
    yield (
        node,
        encode(VolumeMap(1, 1, 1, 1 << 30, 1, 1 << 24, 1, 1, 1, False, stores, copysets)),
    )
    node.close()


@contextmanager
def alarm(handler: Callable[[], None]) -> Iterator[None]:
    """Calls it on this thread in a moment."""
    before = signal.signal(signal.SIGALRM, lambda *_: handler())
    signal.setitimer(signal.ITIMER_REAL, 0.1)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


@contextmanager
def interrupted() -> Iterator[None]:
    """What is done meanwhile ends as with Ctrl-C."""

    def interrupt() -> None:
        raise KeyboardInterrupt

    with alarm(interrupt), pytest.raises(KeyboardInterrupt):
        yield


def test_a_signal_ends_the_wait_and_gives_the_buffer_back(
    unreachable: tuple[VolumeNode, bytes],
) -> None:
    volume = opened(unreachable[0], encoded=unreachable[1])
    buffer = bytearray(4096)
    with interrupted():
        volume.readinto(0, buffer)
    buffer.clear()  # a BufferError while anybody has it
    volume.close()


def test_flush_waits_for_writes_that_were_interrupted(
    unreachable: tuple[VolumeNode, bytes],
) -> None:
    volume = opened(unreachable[0], encoded=unreachable[1])
    with interrupted():
        volume.read(0, 4096)
    volume.flush()  # a read changes nothing
    with interrupted():
        volume.write(0, bytes(4096))
    with interrupted():
        volume.flush()
    volume.close()


async def test_a_cancelled_await_gives_the_buffer_back(
    unreachable: tuple[VolumeNode, bytes],
) -> None:
    async with AsyncCluster(["127.0.0.1:1"], SECRET) as cluster:
        handle = cluster.node().open_volume(unreachable[1])
        for operation in (READ, WRITE):
            buffer = bytearray(4096)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(cluster.submit(handle, operation, 0, 4096, buffer), 0.05)
            buffer.clear()


async def test_closing_the_cluster_ends_the_wait_for_a_cancelled_write() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"127.0.0.1:{silent.getsockname()[1]}"
        places = (MapStore(b"A" * 16, address),), (MapCopyset((0,), 0),)
        encoded = encode(VolumeMap(1, 1, 1, 1 << 30, 1, 1 << 24, 1, 1, 1, False, *places))
        async with AsyncCluster([address], SECRET) as cluster:
            handle = cluster.node().open_volume(encoded)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(cluster.submit(handle, WRITE, 0, 4096, bytes(4096)), 0.01)
            abandoned, waiting = (asyncio.create_task(cluster.settle(handle)) for _ in range(2))
            await asyncio.sleep(0)
            abandoned.cancel()
            assert not waiting.done()
    await eventually_async(waiting.done)
    assert waiting.exception() is None


def test_a_signal_handler_closes_what_it_has_interrupted(
    unreachable: tuple[VolumeNode, bytes],
) -> None:
    """Also while another thread waits to do so."""
    volume = opened(unreachable[0], encoded=unreachable[1])
    other = threading.Thread(target=volume.close)

    def close() -> None:
        other.start()
        other.join(0.1)
        assert other.is_alive()
        volume.close()
        assert volume.closed

    with alarm(close), pytest.raises(ClosedError):
        volume.write(0, bytes(4096))
    other.join()


def test_a_signal_handler_closes_the_node_under_a_request(
    unreachable: tuple[VolumeNode, bytes],
) -> None:
    node, encoded = unreachable
    handle = node.open_volume(encoded)
    with alarm(node.close), pytest.raises(ClosedError):
        node.transfer(handle, WRITE, 0, 4096, bytes(4096))


def test_an_error_that_another_thread_takes_arrives(unreachable: tuple[VolumeNode, bytes]) -> None:
    """Also while that thread still gives the memory back."""
    node, encoded = unreachable
    handle = node.open_volume(encoded)
    releasing = threading.Event()

    class Slow(bytearray):
        def __del__(self) -> None:
            releasing.set()
            time.sleep(0.2)

    memory = PickleBuffer(Slow(4096))
    closing = threading.Thread(target=node.close_volume, args=(handle,))

    def close() -> None:
        memory.release()  # now the node has the last reference
        closing.start()
        releasing.wait()

    with alarm(close), pytest.raises(ClosedError):
        node.transfer(handle, WRITE, 0, 4096, memory)
    closing.join()


def test_what_is_given_wrongly_is_an_error_of_ours() -> None:
    with Cluster.connect(metaservers="10.0.0.1:1,10.0.0.2:1", secret=SECRET) as cluster:
        assert cluster.metaservers == ("10.0.0.1:1", "10.0.0.2:1")
        for wrong in (
            lambda: Cluster.connect(metaservers=["10.0.0.1"], secret=SECRET),
            lambda: cluster.drain_chunkserver("zz"),
            lambda: cluster.scrub(["zz"]),
            lambda: cluster.volumes().open("v", "foo"),  # type: ignore[arg-type]
        ):
            with pytest.raises(InvalidError):
                wrong()
