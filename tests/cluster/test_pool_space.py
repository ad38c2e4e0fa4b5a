"""The free space of a pool is what a user can write before ENOSPC, on real stores."""

from __future__ import annotations

import contextlib

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.errors import NoSpaceError
from curve_py.parsing.sizes import format_size

MIB = 1 << 20
DATA = b"d" * MIB


@pytest.fixture
def start(tmp_path):
    running = RunningCluster(tmp_path / "cluster", copysets=16)

    def start(*sizes_mib, **settings):
        for count, size in enumerate(sizes_mib, 1):
            running.store_size = f"{size}MiB"
            running.describe(1, count)
        running.configure("metaserver-1", **settings)
        running.start()
        running.settled()
        return running

    yield start
    running.remove()


def add_pool(running, name, replicas, *options):
    layout = "--replicas", str(replicas), "--copysets", "64", "--accept-risk"
    running.curve("pool", "create", name, *layout, *options)


def pool_of(cluster, name, holds=lambda pool: True):
    return eventually(
        lambda: next(each for each in cluster.pools() if each.name == name),
        holds=lambda pool: pool.state == "ready" and pool.free_bytes is not None and holds(pool),
    )


class Filler:
    """A volume that is spread over its pool, as many volumes would be."""

    def __init__(self, cluster, pool, size_bytes=2048 * MIB):
        self.volumes, self.name, self.written = cluster.volumes(), pool, 0
        self.volumes.create(pool, size_bytes, pool=pool, stripe_unit_bytes=MIB, stripe_count=256)

    def fill(self, limit_bytes=2048 * MIB):
        """Goes on until the first ENOSPC or the limit, and returns all that it has written."""
        with self.volumes.open(self.name) as volume, contextlib.suppress(NoSpaceError):
            while self.written < limit_bytes:
                self.written += volume.write(self.written, DATA)
        return self.written


def check_promise(cluster, name):
    """These stores fill within seconds, so the writer may have to wait for replicas to move."""
    promised, filler = pool_of(cluster, name).free_bytes, Filler(cluster, name)
    first = filler.fill()
    written = eventually(filler.fill, holds=lambda n: n >= 0.9 * promised, pause_seconds=2)
    print(f"MiB promised: {promised // MIB}, at ENOSPC: {first // MIB}, then: {written // MIB}")
    pool_of(cluster, name, lambda pool: pool.free_bytes < 0.15 * promised)
    pool_of(cluster, name, lambda pool: pool.used_bytes == pytest.approx(written, rel=0.05))
    return written / promised


def test_every_command_gives_the_same_figure(start):
    running = start(64)
    with running.connect() as cluster:
        free_bytes = pool_of(cluster, "default").free_bytes
        listed, shown = running.curve("pool", "list"), running.curve("pool", "show")
        for pool in (*listed["pools"], shown["pool"], *running.curve("status")["pools"]):
            assert (pool["used_bytes"], pool["free_bytes"]) == (0, free_bytes)
        for words in ("pool list", "pool show", "status"):
            assert format_size(free_bytes) in running.run(*words.split(), json=False).stdout
        assert Filler(cluster, "default").fill(free_bytes - 2 * MIB) >= free_bytes - 2 * MIB
        pool_of(cluster, "default", lambda pool: pool.free_bytes < 4 * MIB)


@pytest.mark.long
@pytest.mark.parametrize(
    ("sizes", "replicas"),
    [
        ((256, 256, 256), 3),
        ((128, 256, 384), 1),
        ((128, 256, 384), 2),
        ((128, 128, 512), 2),
        ((128, 256, 256, 384), 3),
    ],
)
def test_a_pool_takes_what_it_promises(start, sizes, replicas):
    running = start(*sizes)
    add_pool(running, "p", replicas)
    with running.connect() as cluster:
        assert check_promise(cluster, "p") < 1.1


@pytest.mark.long
def test_what_only_a_majority_could_store_is_not_promised(start):
    with start(128, 256, 256).connect() as cluster:
        assert pool_of(cluster, "default").free_bytes < 128 * MIB
        check_promise(cluster, "default")


@pytest.mark.long
def test_a_pool_with_a_quota_takes_its_space_from_the_other_pool(start):
    running = start(256, 256, 256)
    add_pool(running, "p", 2, "--quota", "96MiB")
    with running.connect() as cluster:
        before = pool_of(cluster, "default").free_bytes
        assert pool_of(cluster, "p").free_bytes == 96 * MIB
        filler = Filler(cluster, "p", 96 * MIB)
        assert pool_of(cluster, "p").free_bytes == 96 * MIB
        assert filler.fill(96 * MIB) == 96 * MIB
        assert pool_of(cluster, "p", lambda pool: not pool.free_bytes).disk_free_bytes > 96 * MIB
        pool_of(cluster, "default", lambda pool: pool.free_bytes <= before - 64 * MIB)
        check_promise(cluster, "default")


@pytest.mark.long
@pytest.mark.parametrize("count", [3, 4])
def test_a_pool_takes_what_it_promises_while_a_store_is_gone(start, count):
    running = start(*[256] * count, gone_after_seconds=10)
    with running.connect() as cluster:
        running.crash("chunkserver-1")
        eventually(lambda: running.chunkserver(cluster, "chunkserver-1").state == "gone")
        assert check_promise(cluster, "default") < 1.1


@pytest.mark.long
def test_a_pool_takes_what_it_promises_while_a_store_is_down(start):
    running = start(256, 256, 256)
    with running.connect() as cluster:
        running.crash("chunkserver-1")
        eventually(lambda: running.chunkserver(cluster, "chunkserver-1").state == "down")
        promised = pool_of(cluster, "default").free_bytes
        written = Filler(cluster, "default").fill()
        print(f"MiB promised: {promised // MIB}, at ENOSPC: {written // MIB}")
        assert written == pytest.approx(promised, rel=0.1)
