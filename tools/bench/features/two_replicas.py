"""What a pool of two replicas that breaks ties gains, and what a failure costs in it. May block.

Each chunkserver has a network namespace, so the kernel counts what one of them sends. A storage
host is a chunkserver and one of the three metaservers. docs/reference/benchmarks.md has the method.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median

from curve_py.base import clock
from curve_py.base.types import SECTOR_BYTES
from curve_py.bench.failover import wait_caught_up, wait_preferred_leaders
from curve_py.bench.load import Ledger, Writer
from curve_py.bench.network import Network
from curve_py.bench.suites import IoPath, Job
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import CurveTimeoutError, InternalError
from curve_py.local.cluster import COPYSETS, LocalCluster
from curve_py.proto import meta_pb2 as pb

from bench.features.everyday.devices import Device, new_device
from bench.features.everyday.rates import write_during_flush
from bench.features.everyday.rounds import Options, alternate, at_least
from bench.features.targets import Figure, Target

_PAUSE = Target("pause", "pause after a storage host's death", "s", must=3, goal=1.5)
_PAUSE_WITH_LEADER = Target(
    "pause_with_leader", "the same, with the metaservers' leader", "s", must=5, goal=3
)
_RETURN = Target("return", "from its start until it votes in every copyset", "s")
_COPIED = (  # with the share of the volume that changes; the first fits into the survivor's WAL
    (Target("copied_short", "copied after a short absence, per change", must=3, goal=1.5), 1 / 64),
    (Target("copied_long", "copied after a long absence, per change", must=3, goal=1.5), 1 / 4),
)
_WRITES = at_least("sustained", "sustained 4k writes, against three replicas", 1.3, 1.5)

_WRITERS, _SLOTS_PER_COPYSET = 16, 4
_SPREAD_BYTES = 1 << 40  # a thin volume that reaches every copyset
_STORE_BYTES_MIN = 2 << 30
_WARM_SECONDS, _AFTER_KILL_SECONDS = 1.0, 8.0
_RETURN_SECONDS, _LEADERS_SECONDS = 600.0, 10.0


@dataclass(frozen=True, slots=True)
class TwoReplicas:
    """Each method yields figures, and raises CurveError."""

    options: Options
    network: Network
    path: IoPath

    def pauses(self, copysets: int) -> Iterator[Figure]:
        """Each run has a new cluster, because a store that fails often gets its vote back late."""
        runs: dict[Target, list[float]] = {_PAUSE: [], _PAUSE_WITH_LEADER: []}
        returns = []
        for number in range(self.options.runs):
            with self._cluster(2, copysets) as local, _spread_load(local, copysets) as load:
                for turn, (target, seconds) in enumerate(runs.items()):
                    chunkserver = f"chunkserver-{1 + (number + turn) % 2}"
                    metaserver = _metaserver(local, leads=target is _PAUSE_WITH_LEADER)
                    seconds.append(load.pause_after_killing(chunkserver, metaserver))
                    self.options.observer.note(f"{target.title}: {seconds[-1]:.2f} s")
                    if not turn:
                        returns.append(_bring_back(local))
                        self.options.observer.note(f"{_RETURN.title}: {returns[-1]:.0f} s")
        for target, seconds in runs.items():
            yield target.judge(median(seconds), runs=seconds)
        yield _RETURN.judge(median(returns), runs=returns)

    def copies(self) -> Iterator[Figure]:
        for target, share in _COPIED:
            self.options.observer.note(target.title)
            changed_bytes = int(share * self.options.volume_bytes) // SECTOR_BYTES * SECTOR_BYTES
            shape = {"rw": "randwrite", "bs": "4k", "iodepth": "32", "io_size": str(changed_bytes)}
            with self._device(2) as device:
                local = device.system.local
                local.processes.stop(["chunkserver-2"])
                device.run(Job("change", options=shape))
                before = _sent_bytes(local, "chunkserver-1")
                _bring_back(local)
                copied_bytes = _sent_bytes(local, "chunkserver-1") - before
            yield target.judge(
                copied_bytes / changed_bytes,
                changed_bytes=changed_bytes,
                copied_bytes=copied_bytes,
            )

    def writes(self) -> Iterator[Figure]:
        run = partial(write_during_flush, seconds=self.options.seconds)
        with self._device(2) as two, self._device(3) as three:
            rounds = alternate(self.options, _WRITES.title, (two, three), run)
        yield rounds.ratio(_WRITES, "iops", "IOPS")

    @contextlib.contextmanager
    def _cluster(self, replicas: int, copysets: int = COPYSETS) -> Iterator[LocalCluster]:
        store_bytes = max(2 * self.options.volume_bytes, _STORE_BYTES_MIN)
        with temporary_cluster(
            self.options.observer,
            replicas,
            store_bytes,
            copysets=copysets,
            place=self.network.place,
        ) as local:
            if replicas == 2:
                with Cluster.connect(local.directory.path) as cluster:
                    cluster.update_pool("default", min_replicas=1, accept_risk=True)
            yield local

    @contextlib.contextmanager
    def _device(self, replicas: int) -> Iterator[Device]:
        with (
            self._cluster(replicas) as local,
            new_device(CurveSystem(local, self.path), self.options.volume_bytes) as device,
        ):
            yield device


@dataclass(frozen=True, slots=True)
class _Load:
    local: LocalCluster
    cluster: Cluster
    ledgers: list[Ledger]

    def pause_after_killing(self, *names: str) -> float:
        """The seconds of the longest write. All writes are then read back from the survivor."""
        with self.cluster.volumes().open("spread") as volume:
            writers = [Writer(volume, ledger, seed) for seed, ledger in enumerate(self.ledgers)]
            for writer in writers:
                writer.start()
            try:
                time.sleep(_WARM_SECONDS)
                killed_ns = time.monotonic_ns()
                for pid in filter(None, map(self.local.processes.pid, names)):
                    os.kill(pid, signal.SIGKILL)
                time.sleep(_AFTER_KILL_SECONDS)
            finally:
                for writer in writers:
                    writer.end()
            for ledger in self.ledgers:
                ledger.check_all(volume)
        faults = [str(each.error) for each in writers if each.error]
        if faults := faults + [what for ledger in self.ledgers for what in ledger.stale]:
            raise InternalError(f"{len(faults)} I/Os have gone wrong. The first: {faults[0]}")
        ended_ns = time.monotonic_ns()
        return max(max(each.latencies.between(killed_ns, ended_ns)) for each in writers) / 1e9


@contextlib.contextmanager
def _spread_load(local: LocalCluster, copysets: int) -> Iterator[_Load]:
    slots = _SLOTS_PER_COPYSET * max(copysets, _WRITERS)
    step = _SPREAD_BYTES // slots // SECTOR_BYTES * SECTOR_BYTES - SECTOR_BYTES
    ledgers = [Ledger(range(n * step, slots * step, _WRITERS * step)) for n in range(_WRITERS)]
    with Cluster.connect(local.directory.path) as cluster:
        cluster.update_pool("default", overcommit="none")
        cluster.volumes().create("spread", _SPREAD_BYTES, stripe_count=64)
        with cluster.volumes().open("spread") as volume:
            for ledger in ledgers:  # First writes take space, which is not what is measured.
                writer = Writer(volume, ledger, 0)
                for slot in range(len(ledger.offsets)):
                    writer.write_slot(slot)
        _bring_back(local)
        yield _Load(local, cluster, ledgers)


def _metaserver(local: LocalCluster, *, leads: bool) -> str:
    with Cluster.connect(local.directory.path) as cluster:
        leader = cluster.status().leader_address
    servers = local.directory.load().metaservers
    return next(each.name for each in servers if (each.grpc_address == leader) == leads)


def _bring_back(local: LocalCluster) -> float:
    """Starts what does not run. Returns the seconds until every copyset has two voters again."""
    started = time.monotonic()
    local.start_missing(local.directory.load())
    with Cluster.connect(local.directory.path) as cluster:

        def is_whole() -> bool:
            return not cluster.client.call("ListTasks", pb.ListTasksRequest()).running

        if not clock.poll(is_whole, _RETURN_SECONDS, 1.0):
            raise CurveTimeoutError(f"A replica has not returned within {_RETURN_SECONDS:g} s.")
        seconds = time.monotonic() - started
        wait_caught_up(cluster.client, reports=1)
        wait_preferred_leaders(cluster.client, _LEADERS_SECONDS)
    return seconds


def _sent_bytes(local: LocalCluster, name: str) -> int:
    """All that this chunkserver's host has sent, with the headers of the packets."""
    devices = Path(f"/proc/{local.processes.pid(name)}/net/dev").read_text().splitlines()[2:]
    counts = dict(line.split(":") for line in devices)
    return sum(int(row.split()[8]) for device, row in counts.items() if device.strip() != "lo")
