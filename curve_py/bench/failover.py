"""The longest I/O when a chunkserver is killed or stopped, beside none.

Owns: the scenarios, their limits, and the faults, which go to processes of a cluster on this
machine. Every write is numbered and every read checked (curve_py/bench/load.py). What was
killed is started again, and has caught up before the next run.
"""

from __future__ import annotations

import os
import signal
import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field
from functools import partial
from typing import Any

from curve_py.base import clock
from curve_py.bench.load import SECTOR_BYTES, Ledger, Reader, Writer, series
from curve_py.bench.observer import Observer
from curve_py.client import Cluster
from curve_py.client.access.keys import own_name
from curve_py.client.core import calls
from curve_py.errors import CurveTimeoutError, UnavailableError
from curve_py.local.cluster import LocalCluster
from curve_py.proto import common_pb2 as common
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volumes import AttachMode
from curve_py.rules.placement import CHUNK_BYTES, chunk_of, copyset_index, region_of
from curve_py.service.meta_client import MetaClient

_VOLUME_BYTES = 64 * CHUNK_BYTES
_SLOTS = 512
WARM_SECONDS = 1.0  # before the fault
_KILL_SECONDS = 4.0  # observed after the fault
_STOP_SECONDS = 10.0
_AFTER_STOP_SECONDS = 3.0
STORE_BYTES = 2 * 1024**3
_RECOVERY_SECONDS = 120.0
_RETURN_SECONDS = 30.0
_SLOW_NS = 100_000_000
_SERVING = (common.REPLICA_ROLE_LEADER, common.REPLICA_ROLE_FOLLOWER)


@dataclass(frozen=True, slots=True)
class Scenario:
    name: str
    title: str
    victim: str  # none, follower or leader, of everything that is written
    signal: signal.Signals | None
    limit_ms: float


SCENARIOS = (
    Scenario("none", "no fault", "none", None, 0.0),
    Scenario("kill_follower", "SIGKILL of a follower", "follower", signal.SIGKILL, 1000.0),
    Scenario("kill_leader", "SIGKILL of the leader", "leader", signal.SIGKILL, 2000.0),
    Scenario("stop_leader", "SIGSTOP of the leader, 10 s", "leader", signal.SIGSTOP, 3000.0),
)


@dataclass(slots=True)
class Run:
    """One run of one scenario; times in ms."""

    longest_ms: float
    longest_read_ms: float
    mean_ms: float
    writes: int
    slow_for_ms: float = 0.0  # from the fault to the end of the last I/O that took 100 ms
    errors: list[str] = field(default_factory=list)
    stale_reads: list[str] = field(default_factory=list)
    # From a second before the fault: seconds, writes per second, longest in us (load.series).
    series: list[tuple[float, float, float]] = field(default_factory=list)


def figures(scenario: Scenario, runs: list[Run]) -> dict[str, Any]:
    """Medians and sums of the runs, and whether the limit is kept."""
    longest = statistics.median(max(r.longest_ms, r.longest_read_ms) for r in runs)
    return {
        "name": scenario.name,
        "title": scenario.title,
        "limit_ms": scenario.limit_ms,
        "longest_ms": statistics.median(r.longest_ms for r in runs),
        "longest_read_ms": statistics.median(r.longest_read_ms for r in runs),
        "mean_ms": statistics.median(r.mean_ms for r in runs),
        "errors": sum(len(r.errors) for r in runs),
        "stale_reads": sum(len(r.stale_reads) for r in runs),
        "kept": not scenario.limit_ms or longest < scenario.limit_ms,
        "runs": [asdict(r) for r in runs],
    }


class Bench:
    """Scenarios on one cluster."""

    def __init__(self, local: LocalCluster, observer: Observer) -> None:
        self._local = local
        self._observer = observer
        self._description = local.directory.load()

    def measure(self, scenario: Scenario, runs: int) -> list[Run]:
        done = []
        for number in range(runs):
            result = self.run(scenario.name, number, partial(self._signal, scenario))
            self._observer.note(
                f"{scenario.title}, run {number + 1} of {runs}: longest write "
                f"{result.longest_ms:.0f} ms, {result.writes} writes"
            )
            done.append(result)
        return done

    def run(self, title: str, number: int, fault: Callable[[Plan, Reader], None]) -> Run:
        """Measures checked I/O while `fault` runs. That gets a reader which it has to wake."""
        path = self._local.directory.path
        # The late reader has a native client of its own, which knows only the old leader.
        with Cluster.connect(path) as cluster, Cluster.connect(path) as other:
            meta = cluster.client
            wait_caught_up(meta)
            name = calls.run(meta, own_name(f"bench-failover-{os.getpid()}-{title}-{number}"))
            volume = cluster.volumes().create(name, _VOLUME_BYTES)
            try:
                # A stand-in hands over by itself, so a fault would hit a mere follower. One that
                # still leads after this wait has no preferred leader to return to.
                wait_preferred_leaders(meta, _RETURN_SECONDS, volume.volume_id)
                plan = Plan.of(meta, volume.volume_id)
                ledger = Ledger(plan.offsets(_SLOTS))
                with (
                    cluster.volumes().open(name, AttachMode.SHARED) as writing,
                    cluster.volumes().open(name, AttachMode.SHARED) as reading,
                    other.volumes().open(name, AttachMode.SHARED) as late,
                ):
                    writer = Writer(writing, ledger, number)
                    readers = [
                        Reader(reading, ledger, number + 1),
                        Reader(late, ledger, number + 2),
                    ]
                    observed = _observe(writer, readers, partial(fault, plan, readers[-1]))
                    ledger.check_all(late)
                return _summary(observed, writer, readers, ledger)
            finally:
                self._restore()
                cluster.volumes().delete(name, force=True, skip_trash=True)

    def _signal(self, scenario: Scenario, plan: Plan, late: Reader) -> None:
        if scenario.signal is not None:
            pid = chunkserver_pid(self._local, plan.victim(scenario.victim))
            os.kill(pid, scenario.signal)
        if scenario.signal == signal.SIGSTOP:
            time.sleep(_STOP_SECONDS - 0.02)
            late.wake()  # Its read waits in the stopped leader's socket.
            time.sleep(0.02)
            os.kill(pid, signal.SIGCONT)
            time.sleep(_AFTER_STOP_SECONDS)
        else:
            late.wake()
            time.sleep(_KILL_SECONDS)

    def _restore(self) -> None:
        for chunkserver in self._description.chunkservers:
            pid = self._local.processes.pid(chunkserver.name)
            if pid is not None:
                os.kill(pid, signal.SIGCONT)
        self._local.start_missing(self._description)


def _observe(writer: Writer, readers: list[Reader], fault: Callable[[], None]) -> tuple[int, int]:
    """Runs load and fault; returns the time that counts, monotonic ns."""
    loads = [writer, *readers]
    for load in loads:
        load.start()
    try:
        time.sleep(WARM_SECONDS)
        readers[-1].doze()  # it will ask the stopped leader when that comes back
        time.sleep(0.1)
        begin = time.monotonic_ns()
        fault()
        return begin, time.monotonic_ns()
    finally:
        for load in loads:
            load.end()


def chunkserver_pid(local: LocalCluster, data_address: str) -> int:
    for chunkserver in local.directory.load().chunkservers:
        pid = local.processes.pid(chunkserver.name)
        if chunkserver.data_address == data_address and pid is not None:
            return pid
    raise UnavailableError(f"No process of this cluster serves {data_address}.")


def wait_caught_up(meta: MetaClient, reports: int = 3) -> None:
    """Waits until `reports` reports in a row show that every copyset has a leader, that no replica
    is catching up or corrupt, and that each has what was committed when the leader was first seen.
    Clients may go on writing. Raises CurveTimeoutError, which says what is missing.
    """
    committed: dict[int, int] = {}  # by copyset
    good = 0
    for _ in clock.attempts(_RECOVERY_SECONDS, 0.5):
        copysets = meta.call("ListCopysets", pb.ListCopysetsRequest()).copysets
        for copyset in copysets:
            if copyset.leader_store_id:
                last = max(r.report.commit_index for r in copyset.replicas)
                committed.setdefault(copyset.id, last)
        missing = [what for c in copysets for what in _missing(c, committed.get(c.id, 0))]
        good = good + 1 if copysets and not missing else 0
        if good >= reports:
            return
    why = missing[0] if missing else "whole for too short a time"
    more = f", and {len(missing) - 1} more" if len(missing) > 1 else ""
    raise CurveTimeoutError(f"The replicas have not caught up in time: {why}{more}.")


def wait_preferred_leaders(meta: MetaClient, seconds: float, volume_id: int = 0) -> bool:
    """Returns whether each copyset, or each of that volume, has its preferred leader in time.

    That one takes over some seconds after a start, a fault or a scheduler's decision. Blocks.
    """
    request = pb.ListCopysetsRequest(volume_id=volume_id)

    def are_preferred() -> bool:
        copysets = meta.call("ListCopysets", request).copysets
        return all(each.leader_store_id == each.preferred_leader for each in copysets)

    return clock.poll(are_preferred, seconds, 0.5)


def _missing(copyset: pb.Copyset, committed: int) -> Iterator[str]:
    """Yields each reason why the copyset has not caught up."""
    leader = copyset.leader_store_id
    if not leader:
        yield f"copyset {copyset.id} has no leader"
    # As it was when the leader reported how far the others are behind.
    last = next((r.report.last_index for r in copyset.replicas if r.store_id == leader), 0)
    for replica in copyset.replicas:
        where = f"the replica of copyset {copyset.id} at {replica.data_address}"
        if replica.state != pb.CHUNKSERVER_STATE_UP:
            yield f"{where} is of a chunkserver that does not serve"
        elif replica.report.damaged:
            yield f"{where} is damaged"
        elif replica.report.role not in _SERVING:
            yield f"{where} is being filled"
        elif last - replica.lag_entries < committed:
            yield f"{where} lacks {committed + replica.lag_entries - last} entries"


@dataclass(frozen=True, slots=True)
class Plan:
    """The chunks of the volume that one chunkserver leads, and the servers that a fault can hit."""

    chunks: tuple[int, ...]
    leader: str  # data address
    follower: str

    @classmethod
    def of(cls, meta: MetaClient, volume_id: int) -> Plan:
        volume = meta.call("GetVolume", pb.GetVolumeRequest(volume_id=volume_id))
        request = pb.ListCopysetsRequest(pool_id=volume.pool_id)
        copysets: dict[int, pb.Copyset] = {
            c.id & 0xFFFFFFFF: c for c in meta.call("ListCopysets", request).copysets
        }

        def copyset_of(chunk: int) -> pb.Copyset:
            region = region_of(chunk, volume.stripe_count, volume.region_chunks)
            return copysets[copyset_index(volume.placement_id, region, len(copysets))]

        led: dict[bytes, list[int]] = {}
        for offset in range(0, volume.size_bytes, CHUNK_BYTES):
            chunk = chunk_of(offset, volume.stripe_unit_bytes, volume.stripe_count)
            copyset = copyset_of(chunk)
            led.setdefault(copyset.leader_store_id, []).append(chunk)
        leader, chunks = max(led.items(), key=lambda item: len(item[1]))
        addresses = {r.store_id: r.data_address for c in copysets.values() for r in c.replicas}
        # The follower that holds most of these copysets.
        holders = Counter(
            replica.store_id
            for chunk in chunks
            for replica in copyset_of(chunk).replicas
            if replica.store_id != leader
        )
        return cls(tuple(chunks), addresses[leader], addresses[holders.most_common(1)[0][0]])

    def victim(self, kind: str) -> str:
        return {"leader": self.leader, "follower": self.follower}[kind]

    def offsets(self, count: int) -> list[int]:
        """Returns the offsets of `count` sectors, spread over the chunks."""
        per_chunk = -(-count // len(self.chunks))
        step = CHUNK_BYTES // per_chunk // SECTOR_BYTES * SECTOR_BYTES
        spread = [chunk * CHUNK_BYTES + n * step for chunk in self.chunks for n in range(per_chunk)]
        return spread[:count]


def _summary(
    observed: tuple[int, int], writer: Writer, readers: list[Reader], ledger: Ledger
) -> Run:
    begin, end = observed
    writes = writer.latencies.between(begin, end)
    reads = [d for reader in readers for d in reader.latencies.between(begin, end)]
    errors = [str(load.error) for load in (writer, *readers) if load.error is not None]
    samples = [each for load in (writer, *readers) for each in load.latencies.samples]
    slow_ends = [start + took for start, took in samples if took >= _SLOW_NS and start < end]
    return Run(
        slow_for_ms=(max([begin, *slow_ends]) - begin) / 1e6,
        longest_ms=max(writes, default=end - begin) / 1e6,
        longest_read_ms=max(reads, default=end - begin) / 1e6,
        mean_ms=statistics.fmean(writes) / 1e6 if writes else (end - begin) / 1e6,
        writes=len(writes),
        errors=errors,
        stale_reads=list(ledger.stale),
        series=series([writer.latencies], begin - int(WARM_SECONDS * 1e9), end),
    )
