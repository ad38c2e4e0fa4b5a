"""The longest I/O when the link or the disk of a leader goes bad, while its process runs on.

The load is that of `curve bench failover`: everything is written to copysets that the victim
leads. Calls block.
"""

from __future__ import annotations

import contextlib
import random
import statistics
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from typing import Any

from curve_py.base import clock
from curve_py.bench.failover import Bench, Plan, Run, chunkserver_pid
from curve_py.bench.load import Reader
from curve_py.bench.network import Network
from curve_py.bench.observer import Observer
from curve_py.bench.slow_follower import slow_disk_group
from curve_py.client import Cluster
from curve_py.local.cluster import LocalCluster

from bench.features.bad_link import Fate, bad_link

LIMIT_MS = 5000.0
FAULT_SECONDS = 15.0
_RETURN_SECONDS = 300.0


@dataclass(frozen=True, slots=True)
class Fault:
    name: str
    title: str
    fate: Fate | None  # None: the disk is slow


FAULTS = (
    Fault("large_frames", "large frames dropped", lambda p: None if p.size_bytes > 1000 else 0),
    Fault("loss", "20 % of packets lost", lambda _: None if random.random() < 0.2 else 0),
    Fault("delay", "200 ms of delay", lambda _: 0.1),  # each way
    Fault("no_clients", "only peers reach it", lambda p: None if p.is_of_client else 0),
    Fault("slow_disk", "a disk with 10 IOPS", None),
)


@dataclass(slots=True)
class Aftermath:
    """The cluster's reaction to a fault."""

    victim: str = ""  # data address
    led_at_end: int = 0  # copysets, when the fault ended
    # The codes of `curve health` at the end of the fault.
    findings: list[str] = field(default_factory=list)
    returned_after_seconds: float | None = None  # until it led again; None: it did not


class GrayBench:
    def __init__(self, local: LocalCluster, network: Network, observer: Observer) -> None:
        self._local, self._network, self._observer = local, network, observer

    def measure(self, fault: Fault, runs: int) -> dict[str, Any]:
        """Returns the medians and the runs. Raises CurveError."""
        done = [self._run(fault, number) for number in range(runs)]
        slow_for_ms = statistics.median(run.slow_for_ms for run, _ in done)
        return {
            "name": fault.name,
            "title": fault.title,
            "limit_ms": LIMIT_MS,
            "longest_ms": statistics.median(max(r.longest_ms, r.longest_read_ms) for r, _ in done),
            "slow_for_ms": slow_for_ms,
            "errors": sum(len(run.errors) for run, _ in done),
            "stale_reads": sum(len(run.stale_reads) for run, _ in done),
            "kept": slow_for_ms < LIMIT_MS,
            "runs": [asdict(run) | asdict(aftermath) for run, aftermath in done],
        }

    def _run(self, fault: Fault, number: int) -> tuple[Run, Aftermath]:
        after = Aftermath()
        with Cluster.connect(self._local.directory.path) as cluster:

            def led() -> int:
                return sum(each.leader_address == after.victim for each in cluster.copysets())

            def disturb(plan: Plan, late: Reader) -> None:
                after.victim = plan.leader
                with self._broken(fault, plan.leader):
                    late.wake()
                    time.sleep(FAULT_SECONDS)
                    after.findings = sorted({each.code for each in cluster.health().findings})
                    after.led_at_end = led()

            run = Bench(self._local, self._observer).run(fault.name, number, disturb)
            healed = time.monotonic()
            for _ in clock.attempts(_RETURN_SECONDS, 0.5):
                if led() and not any(store.unfit for store in cluster.chunkservers()):
                    after.returned_after_seconds = time.monotonic() - healed
                    break
        self._observer.note(f"{fault.title}, run {number + 1}: slow for {run.slow_for_ms:.0f} ms")
        return run, after

    @contextlib.contextmanager
    def _broken(self, fault: Fault, victim: str) -> Iterator[None]:
        if fault.fate is not None:
            with bad_link(self._network, victim, fault.fate):
                yield
            return
        with (
            slow_disk_group(self._local.directory.path, ("read", "write"), 10) as slow,
            slow(chunkserver_pid(self._local, victim)),
        ):
            yield
