"""Counts the leader's disk reads while a follower catches up from the log. May block.

Each store has its WAL on a loop device of the default size, so the kernel counts the reads of one
store. The leader flushes before the follower returns, which keeps the flush out of the count.
"""

from __future__ import annotations

import contextlib
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from curve_py.base import clock
from curve_py.base.types import SECTOR_BYTES, log_bytes
from curve_py.bench.failover import Plan, wait_caught_up
from curve_py.bench.space import CHUNKSERVERS
from curve_py.bench.systems import parse_gauge
from curve_py.bench.temporary import sparse_device
from curve_py.client import Cluster
from curve_py.client.discovery.directory import LocalChunkserver
from curve_py.errors import CurveTimeoutError, UnavailableError

from bench.features.everyday.devices import (
    STORE_BYTES,
    Device,
    new_device,
    new_system,
    random_job,
    sysfs_directory,
)
from bench.features.everyday.rounds import Measures, Options, alternate
from bench.features.targets import Figure, Target

_MISSED_WRITES = 8000  # They fit into the quarter of the WAL that a leader keeps for followers.
_FLUSH_SECONDS = 120.0
_READS = Target("catch_up", "the leader's disk reads for a catch-up", must=0.1, goal=0.03)
_BYTES = Target("catch_up_bytes", "the bytes of those reads")


@dataclass(frozen=True, slots=True)
class _Side:
    device: Device
    wals: list[Path]  # in the order of the chunkservers


def measure(options: Options) -> Iterator[Figure]:
    with _side(options, None) as ours, _side(options, options.release) as theirs:
        rounds = alternate(options, _READS.title, (ours, theirs), _run)
    yield rounds.ratio(_READS, "reads", "reads")
    yield rounds.ratio(_BYTES, "mib", "MiB")


@contextlib.contextmanager
def _side(options: Options, release: Path | None) -> Iterator[_Side]:
    with contextlib.ExitStack() as stack:
        wal_bytes = log_bytes(STORE_BYTES)
        wals = [stack.enter_context(sparse_device(wal_bytes)) for _ in range(CHUNKSERVERS)]
        with (
            new_system(options, STORE_BYTES, release=release, wal_devices=wals) as system,
            new_device(system, options.small_volume_bytes) as device,
        ):
            yield _Side(device, wals)


def _run(side: _Side) -> Measures:
    system = side.device.system
    description = system.local.directory.load()
    servers = {server.data_address: server for server in description.chunkservers}
    with Cluster.connect(system.directory) as cluster:
        volume_id = cluster.volumes().get(side.device.volume).volume_id
        plan = Plan.of(cluster.client, volume_id)
        leader, follower = servers[plan.leader], servers[plan.follower]
        wal = side.wals[description.chunkservers.index(leader)]
        system.local.processes.stop([follower.name])
        side.device.run(random_job("randwrite", 32, io_size=str(_MISSED_WRITES * SECTOR_BYTES)))
        if not clock.poll(lambda: not _metric(leader, "wal_undrained_bytes"), _FLUSH_SECONDS, 0.2):
            raise CurveTimeoutError(f"{leader.name} has not flushed its WAL.")
        before = _read_counts(wal)
        system.local.start_missing(description)
        wait_caught_up(cluster.client, reports=1)
        after = _read_counts(wal)
        if Plan.of(cluster.client, volume_id).leader != plan.leader:
            raise UnavailableError("The leader has changed during the catch-up.", "Run it again.")
    if _metric(follower, "sync_bytes_total"):
        raise UnavailableError(f"{follower.name} was backfilled instead of catching up.")
    system.wait_drained()
    return {key: after[key] - before[key] for key in after}


def _metric(server: LocalChunkserver, name: str) -> float:
    with urllib.request.urlopen(f"http://{server.http_address}/metrics", timeout=10) as answer:
        return parse_gauge(answer.read().decode(), f"curve_chunkserver_{name}")


def _read_counts(device: Path) -> Measures:
    """A request that the kernel has merged with another one counts too."""
    done, merged, sectors = map(int, (sysfs_directory(device) / "stat").read_text().split()[:3])
    return {"reads": done + merged, "mib": sectors * 512 / 1024**2}
