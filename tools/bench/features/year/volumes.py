"""The volumes, snapshots and clones of the aged cluster, and its idle attachments. May block.

Volumes come in families of four: two ordinary ones, a clone of the second, and a clone of that
clone. The first volumes are the busy ones. Their load writes only to the first quarter of each, so
the other reads keep passing through all snapshots, and the pool stays as full as it is.
"""

from __future__ import annotations

import asyncio
import os
import random
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import AsyncExitStack, ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from curve_py.base.types import BLOCK_BYTES
from curve_py.bench.systems import CurveSystem
from curve_py.client import AsyncCluster, AsyncVolume, Cluster, Volume

MIB = 1024**2
VOLUME_BYTES = 4 * MIB
WRITTEN_PERCENT = 25
FULL_SHARE = 0.8
BALLAST = "ballast"
_FAMILY, _ORDINARY = 4, 2
_PAGE_BYTES = 8192
_CHANGED_PAGES = VOLUME_BYTES // _PAGE_BYTES // 100  # 1 % between two snapshots
_SNAPSHOTS_TOGETHER = 20
_THREADS, _FILL_THREADS = 16, 4
_HOST_VOLUMES = 100  # so many idle attachments share a client, as they share a host's agent


@dataclass(frozen=True, slots=True)
class Shape:
    """How large the aged cluster is."""

    volumes: int
    busy: int
    snapshots: int  # of each busy volume

    @property
    def busy_names(self) -> list[str]:
        return [volume_name(number) for number in range(self.busy)]

    @property
    def idle_names(self) -> list[str]:
        return [volume_name(number) for number in range(self.busy, self.volumes)]

    @property
    def store_bytes(self) -> int:
        """The volumes take about half of it, and the ballast adds what 80 % still need."""
        busy_bytes = self.busy * (VOLUME_BYTES + self.snapshots * BLOCK_BYTES)
        wanted = busy_bytes + self.volumes * 2 * BLOCK_BYTES + 512 * MIB
        return wanted // MIB * MIB


def volume_name(number: int) -> str:
    return f"volume-{number}"


def create_volumes(cluster: Cluster, shape: Shape) -> None:
    """Creates one generation of all families at a time. Raises CurveError."""
    volumes = cluster.volumes()

    def create(number: int) -> None:
        volumes.create(volume_name(number), VOLUME_BYTES, labels={"team": f"team-{number % 7}"})

    def fill(number: int) -> None:
        with volumes.open(volume_name(number)) as volume:
            _write(volume, VOLUME_BYTES)

    with ThreadPoolExecutor(_THREADS) as threads:
        ordinary = [number for number in range(shape.volumes) if number % _FAMILY < _ORDINARY]
        list(threads.map(create, ordinary))
        list(threads.map(fill, [number for number in ordinary if number < shape.busy]))
        for generation in range(_ORDINARY, _FAMILY):
            numbers = range(generation, shape.volumes, _FAMILY)
            origins = [f"{volume_name(number - 1)}@origin" for number in numbers]
            _take(cluster, origins, threads)
            list(threads.map(volumes.clone, origins, map(volume_name, numbers)))


def add_history(cluster: Cluster, shape: Shape) -> None:
    """Gives the busy volumes their snapshots. Raises CurveError."""

    def change(volume: Volume) -> None:
        for offset in random.sample(range(0, VOLUME_BYTES, _PAGE_BYTES), _CHANGED_PAGES):
            volume.write(offset, os.urandom(_PAGE_BYTES))

    names = shape.busy_names
    with ExitStack() as stack, ThreadPoolExecutor(_THREADS) as threads:
        opened = list(map(stack.enter_context, threads.map(cluster.volumes().open, names)))
        for day in range(shape.snapshots):
            list(threads.map(change, opened))
            _take(cluster, [f"{name}@day-{day}" for name in names], threads)
        written_bytes = VOLUME_BYTES * WRITTEN_PERCENT // 100
        list(threads.map(lambda volume: _write(volume, written_bytes), opened))
        list(threads.map(Volume.close, opened))


def _write(volume: Volume, size_bytes: int) -> None:
    """It writes a block at a time, because many threads with large writes overload a small host."""
    for offset in range(0, size_bytes, BLOCK_BYTES):
        volume.write(offset, os.urandom(BLOCK_BYTES))


def _take(cluster: Cluster, snapshots: Sequence[str], threads: ThreadPoolExecutor) -> None:
    list(threads.map(cluster.snapshots().create, _batches(snapshots, _SNAPSHOTS_TOGETHER)))


def _batches(names: Sequence[str], size: int) -> list[Sequence[str]]:
    return [names[first : first + size] for first in range(0, len(names), size)]


def add_ballast(cluster: Cluster, system: CurveSystem, shape: Shape) -> None:
    """Writes one more volume until the pool is 80 % full. Raises CurveError."""
    system.wait_drained()
    capacity_bytes = min(system.metrics("capacity_bytes"))
    missing_bytes = int(FULL_SHARE * capacity_bytes - max(system.metrics("used_bytes")))
    cluster.volumes().create(BALLAST, shape.store_bytes, stripe_unit_bytes=MIB, stripe_count=16)
    with cluster.volumes().open(BALLAST) as volume, ThreadPoolExecutor(_FILL_THREADS) as threads:
        offsets = range(0, missing_bytes, MIB)
        list(threads.map(lambda offset: volume.write(offset, os.urandom(MIB)), offsets))
    cluster.snapshots().create(f"{BALLAST}@full")
    system.wait_drained()


@contextmanager
def idle_attachments(directory: Path, names: Sequence[str]) -> Iterator[None]:
    """Attaches the volumes and writes a block of each, so that each is connected to its store."""
    ready: Future[None] = Future()
    stop = threading.Event()

    async def hold() -> None:
        async with AsyncExitStack() as stack:
            hosts = []
            for of_host in _batches(names, _HOST_VOLUMES):
                cluster = await stack.enter_async_context(AsyncCluster.connect(directory))
                hosts += [(cluster, name) for name in of_host]
            turns = asyncio.Semaphore(_THREADS)
            opened = await asyncio.gather(*(_attach(*each, turns) for each in hosts))
            ready.set_result(None)
            await asyncio.to_thread(stop.wait)
            await asyncio.gather(*(_detach(volume, turns) for volume in opened))

    with ThreadPoolExecutor(1) as thread:
        holding = thread.submit(asyncio.run, hold())
        try:
            ended, _ = wait((ready, holding), return_when=FIRST_COMPLETED)
            ended.pop().result()
            yield
        finally:
            stop.set()
        holding.result()


async def _attach(cluster: AsyncCluster, name: str, turns: asyncio.Semaphore) -> AsyncVolume:
    async with turns:
        # An interrupted run may have left its attachments in a kept cluster.
        volume = await cluster.volumes().open(name, steal=True)
        await volume.write(0, os.urandom(BLOCK_BYTES))
        return volume


async def _detach(volume: AsyncVolume, turns: asyncio.Semaphore) -> None:
    async with turns:
        await volume.close()
