"""One of four chunkservers is killed for good while clients work.

Owns: the run, its figures and their limits. Nobody helps: the metaserver notices and has the
replicas rebuilt on the other three. Each run has a cluster of its own, so that all begin alike.
Every write of the load is numbered and every read checked (curve_py/bench/load.py); what lay
there before is read again at the end.
"""

from __future__ import annotations

import contextlib
import os
import random
import signal
import statistics
import struct
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from curve_py.base import clock
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.load import Ledger, Reader, Writer
from curve_py.bench.network import Network
from curve_py.bench.observer import Observer
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import AttachMode, Cluster, Volume
from curve_py.errors import CurveTimeoutError
from curve_py.local.cluster import LocalCluster
from curve_py.rules.placement import CHUNK_BYTES

_MIB = 1024**2
CHUNKSERVERS, _REPLICAS = 4, 3
PIECE_BYTES = _MIB
_FILLERS = 4
_LOADS, _LOAD_SLOTS, _LOAD_BYTES = 4, 256, 64 * CHUNK_BYTES
_WARM_SECONDS = 2.0
_FIRST_SECONDS = 1.0  # after the kill, while leaders are elected
_BOUND_SECONDS = 600.0
_POLL_SECONDS = 0.1
_POLL_MEANWHILE_SECONDS = 0.5  # to ask takes processor time from the clients that are measured
REBUILD_MIB_MIN = 5.0
SHARE_MIN = 0.2
LONGEST_MS_MAX = 2000.0


@dataclass(slots=True)
class Run:
    """One run; a copy counts once for each replica that was rebuilt."""

    rebuilt_mib: float
    noticed_seconds: float  # from the kill to the first replica that is on its way
    rebuild_seconds: float  # from there to full replication
    rebuild_mib_per_second: float
    before_iops: float
    degraded_iops: float  # from one second after the kill until it is noticed
    rebuild_iops: float
    share: float  # the clients' rate during the rebuild, relative to before
    first_longest_ms: float  # longest I/O of the first second
    longest_ms: float  # the longest I/O from that second until full replication
    longest_before_ms: float
    errors: list[str] = field(default_factory=list)
    wrong: list[str] = field(default_factory=list)  # stale or lost


def summarise(runs: Sequence[Run]) -> dict[str, Any]:
    """Medians, sums, and whether the limits are kept."""

    def median(name: str) -> float:
        return float(statistics.median(getattr(r, name) for r in runs))

    found: dict[str, Any] = {
        name: median(name)
        for name in (
            "rebuilt_mib",
            "noticed_seconds",
            "rebuild_seconds",
            "rebuild_mib_per_second",
            "before_iops",
            "degraded_iops",
            "rebuild_iops",
            "share",
            "longest_before_ms",
            "first_longest_ms",
            "longest_ms",
        )
    }
    found["errors"] = sum(len(r.errors) for r in runs)
    found["wrong"] = sum(len(r.wrong) for r in runs)
    found["kept"] = all(limits_kept(found).values())
    return found


def limits_kept(figures: dict[str, Any]) -> dict[str, bool]:
    return {
        "rebuild_mib_per_second": figures["rebuild_mib_per_second"] >= REBUILD_MIB_MIN,
        "share": figures["share"] >= SHARE_MIN,
        "longest_ms": figures["longest_ms"] < LONGEST_MS_MAX,
    }


# --- One run --------------------------------------------------------------------------------------


def run_once(
    observer: Observer, pieces: int, seconds: float, network: Network | None = None
) -> Run:
    # Room for all of it on three stores, with what the scheduler keeps free.
    store_bytes = 2 * pieces * PIECE_BYTES + 1024 * _MIB
    with (
        temporary_cluster(
            observer, CHUNKSERVERS, store_bytes, place=network.place if network else None
        ) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        # On all stores and with all for leaders, as many volumes would be.
        cluster.volumes().create("data", pieces * PIECE_BYTES, stripe_count=64)
        cluster.volumes().create("load", _LOAD_BYTES, stripe_count=64)
        with (
            cluster.volumes().open("data") as data,
            cluster.volumes().open("load", AttachMode.SHARED) as writing,
            cluster.volumes().open("load", AttachMode.SHARED) as reading,
        ):
            content = Content(pieces)
            content.write(data)
            ledgers = [_ledger(number) for number in range(_LOADS)]
            loads: list[Writer | Reader] = []
            for number, ledger in enumerate(ledgers):
                _write_once(writing, ledger)
                loads += [Writer(writing, ledger, number), Reader(reading, ledger, number)]
            wait_caught_up(cluster.client)
            found = _measure(local, cluster, loads, seconds)
            for ledger in ledgers:
                ledger.check_all(reading)
                found.wrong += ledger.stale
            found.wrong += content.check(data)
            return found


def _measure(
    local: LocalCluster, cluster: Cluster, loads: Sequence[Writer | Reader], seconds: float
) -> Run:
    """Runs load and fault."""
    victim = local.directory.load().chunkservers[-1]
    with _running(loads):
        time.sleep(_WARM_SECONDS)
        begin = time.monotonic_ns()
        time.sleep(seconds)
        info = next(c for c in cluster.chunkservers() if c.data_address == victim.data_address)
        killed = time.monotonic_ns()
        pid = local.processes.pid(victim.name)
        if pid is not None:
            os.kill(pid, signal.SIGKILL)
        _until(lambda: cluster.status().recovery.running > 0, "no replica is rebuilt")
        noticed = time.monotonic_ns()
        _until(
            lambda: is_whole(cluster, info.store_id),
            "there is no full replication again",
            _POLL_MEANWHILE_SECONDS,
        )
        whole = time.monotonic_ns()
    first = killed + int(_FIRST_SECONDS * 1e9)
    rebuilt_mib = info.used_bytes / _MIB
    before, during = _rate(loads, begin, killed), _rate(loads, noticed, whole)
    return Run(
        rebuilt_mib=rebuilt_mib,
        noticed_seconds=(noticed - killed) / 1e9,
        rebuild_seconds=(whole - noticed) / 1e9,
        rebuild_mib_per_second=rebuilt_mib / ((whole - noticed) / 1e9),
        before_iops=before,
        degraded_iops=_rate(loads, first, noticed),
        rebuild_iops=during,
        share=during / before,
        first_longest_ms=_longest(loads, killed, first),
        longest_ms=_longest(loads, first, whole),
        longest_before_ms=_longest_ended(loads, begin, killed),
        errors=[str(load.error) for load in loads if load.error is not None],
    )


@contextlib.contextmanager
def _running(loads: Sequence[Writer | Reader]) -> Iterator[None]:
    for load in loads:
        load.start()
    try:
        yield
    finally:
        for load in loads:
            load.end()


def _ended(loads: Sequence[Writer | Reader], begin: int, end: int) -> list[int]:
    """Durations, in ns, of the I/Os that ended in [begin, end)."""
    return [d for load in loads for s, d in load.latencies.samples if begin <= s + d < end]


def _rate(loads: Sequence[Writer | Reader], begin: int, end: int) -> float:
    """I/Os that ended in [begin, end), per second."""
    return len(_ended(loads, begin, end)) / ((end - begin) / 1e9)


def _longest(loads: Sequence[Writer | Reader], begin: int, end: int) -> float:
    """The most that one I/O took of [begin, end), in ms; what lay before does not count."""
    inside = (
        start + duration - max(start, begin)
        for load in loads
        for start, duration in load.latencies.samples
        if start < end and start + duration > begin
    )
    return max(inside, default=end - begin) / 1e6


def _longest_ended(loads: Sequence[Writer | Reader], begin: int, end: int) -> float:
    """Returns the duration in ms of the longest I/O that ended in [begin, end)."""
    return max(_ended(loads, begin, end), default=end - begin) / 1e6


def is_whole(cluster: Cluster, gone: str) -> bool:
    """Every copyset has as many replicas that serve as it should, none of them on `gone`."""
    recovery = cluster.status().recovery
    if recovery.running or recovery.queued:
        return False
    return all(
        len(copyset.replicas) == _REPLICAS
        and all(r.store_id != gone and r.state == "up" for r in copyset.replicas)
        for copyset in cluster.copysets()
    )


def _until(
    condition: Callable[[], bool], otherwise: str, pause_seconds: float = _POLL_SECONDS
) -> None:
    if not clock.poll(condition, _BOUND_SECONDS, pause_seconds):
        raise CurveTimeoutError(f"After {_BOUND_SECONDS:g} s {otherwise}.")


# --- What is written ------------------------------------------------------------------------------


def _ledger(number: int) -> Ledger:
    """Slots over the whole volume, other ones for each load."""
    step = _LOAD_BYTES // (_LOAD_SLOTS * _LOADS)
    return Ledger([(slot * _LOADS + number) * step for slot in range(_LOAD_SLOTS)])


def _write_once(volume: Volume, ledger: Ledger) -> None:
    """First writes take space; they are not what is measured."""
    writer = Writer(volume, ledger, 0)
    for slot in range(len(ledger.offsets)):
        writer.write_slot(slot)


class Content:
    """So many pieces, each different, in the order of the volume."""

    def __init__(self, pieces: int) -> None:
        self._pieces = pieces
        self._base = random.Random(pieces).randbytes(2 * PIECE_BYTES)

    def _piece(self, number: int) -> bytes:
        at = number * 4096 % PIECE_BYTES
        return struct.pack("<Q", number) + self._base[at + 8 : at + PIECE_BYTES]

    def write(self, volume: Volume) -> None:
        def one(number: int) -> None:
            volume.write(number * PIECE_BYTES, self._piece(number))

        with ThreadPoolExecutor(_FILLERS) as pool:
            list(pool.map(one, range(self._pieces)))

    def check(self, volume: Volume) -> list[str]:
        """A sentence for each piece that is not as it was written."""

        def is_intact(number: int) -> bool:
            read = volume.read(number * PIECE_BYTES, PIECE_BYTES)
            return read == self._piece(number)

        with ThreadPoolExecutor(_FILLERS) as pool:
            whole = pool.map(is_intact, range(self._pieces))
        return [
            f"the data at {number * PIECE_BYTES} is not what was written"
            for number, good in enumerate(whole)
            if not good
        ]
