"""The lag of a mirror, what its rounds cost, and how long a promotion takes.

docs/reference/benchmarks.md defines the figures. Main thread; may block.
"""

from __future__ import annotations

import contextlib
import os
import random
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from statistics import median_low

from curve_py.backup.parallel import in_order
from curve_py.base import clock
from curve_py.base.types import BLOCK_BYTES, EVERY_SECONDS_MIN, SECTOR_BYTES, TRANSFER_RATE_MIN
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.temporary import check_space, temporary_cluster
from curve_py.client import Cluster, Volume
from curve_py.errors import CorruptError, CurveTimeoutError
from curve_py.proto.mirror_pb2 import MirrorRequest

from bench.features.bucket import temporary_bucket
from bench.features.counting_relay import CountingRelay, counting_relay
from bench.features.targets import Figure, Target

PIECE_BYTES = 1024**2
VOLUME_BYTES_MIN = 8 * PIECE_BYTES  # 1 % of it is a block
LARGE_BYTES = 16 * 1024**4
_LARGE_BLOCKS = 1024  # one in each region, so that it reaches every copyset
_WAL_BYTES = 128 * 1024**2
_SPARE_BYTES = 512 * 1024**2
_COMPARED_ROUNDS = 5
_WAIT_SECONDS = 120.0


@dataclass(slots=True)
class Samples:
    volume_bytes: int
    changed_bytes: int = 0  # in each round
    lag_seconds: list[float] = field(default_factory=list)  # the highest of each interval
    sent_bytes: list[int] = field(default_factory=list)  # by round
    requests: list[int] = field(default_factory=list)  # by round, of both clusters
    promotion_seconds: dict[str, float] = field(default_factory=dict)


def figures(samples: Samples) -> list[Figure]:
    early = median_low(samples.requests[2:][:_COMPARED_ROUNDS])
    late, rounds = median_low(samples.requests[-_COMPARED_ROUNDS:]), len(samples.requests)
    lag = max(samples.lag_seconds) / EVERY_SECONDS_MIN
    sent = max(samples.sent_bytes) / samples.changed_bytes
    requests = Target("requests", f"requests of round {rounds} ({late}) and 5 ({early})", must=1)
    return [
        Target("lag", "highest lag, in intervals", must=2).judge(lag),
        Target("sent", "sent beside the changed blocks, worst round", must=1.5).judge(sent),
        requests.judge(late / early),
        *(
            Target(f"promotion_{name}".replace(" ", "_"), f"promotion, {name}", "s", 5).judge(taken)
            for name, taken in samples.promotion_seconds.items()
        ),
    ]


def measure(observer: Observer, size_bytes: int, intervals: int, rounds: int) -> Samples:
    """Raises CurveError."""
    store_bytes = size_bytes // PIECE_BYTES * 3 // 2 * PIECE_BYTES + _SPARE_BYTES
    check_space(6 * (store_bytes + _WAL_BYTES) + 5 * size_bytes, "The benchmark")
    with contextlib.ExitStack() as stack:
        place = stack.enter_context(temporary_bucket("")).location
        relay = stack.enter_context(counting_relay(place.endpoint))
        clusters = []
        for _ in range(2):
            local = temporary_cluster(observer, 3, store_bytes, wal_bytes=_WAL_BYTES)
            directory = stack.enter_context(local).directory.path
            clusters.append(stack.enter_context(Cluster.connect(directory)))
            wait_caught_up(clusters[-1].client)
        trial = _Trial(
            clusters[0], clusters[1], str(replace(place, endpoint=relay.url)), size_bytes
        )
        with trial.start() as volume:
            observer.note(f"{rounds} rounds")
            trial.count_rounds(volume, relay, rounds)
            observer.note(f"the lag during {intervals} intervals")
            trial.watch_lag(volume, intervals)
        observer.note("promotions")
        trial.time_promotions()
        return trial.samples


def _until(condition: Callable[[], object]) -> None:
    if not clock.poll(condition, _WAIT_SECONDS, 0.02):
        raise CurveTimeoutError("The mirror makes no progress.", "Check the host's load.")


class _Trial:
    def __init__(self, primary: Cluster, standby: Cluster, url: str, size_bytes: int) -> None:
        self._primary, self._standby, self._url = primary, standby, url
        self._blocks = range(0, size_bytes, BLOCK_BYTES)
        self.samples = Samples(size_bytes, len(self._blocks) // 100 * BLOCK_BYTES)

    def start(self) -> Volume:
        size_bytes = self.samples.volume_bytes
        self._primary.volumes().create("small", size_bytes)
        volume = self._primary.volumes().open("small")
        offsets = range(0, size_bytes, PIECE_BYTES)
        deque(in_order(lambda at: volume.write(at, os.urandom(PIECE_BYTES)), offsets), 0)
        self._mirror("small")
        return volume

    def _mirror(self, name: str) -> None:
        self._primary.mirrors().enable(name, self._url, every="1d")
        self._standby.mirrors().follow(name, self._url)
        self._sync(name)

    def _sync(self, name: str) -> None:
        self._primary.mirrors().sync(name)
        self._standby.mirrors().sync(name)

    def _some_blocks(self) -> list[int]:
        return random.sample(self._blocks, len(self._blocks) // 100)

    def count_rounds(self, volume: Volume, relay: CountingRelay, rounds: int) -> None:
        for _ in range(rounds):
            blocks = self._some_blocks()
            deque(in_order(lambda at: volume.write(at, os.urandom(BLOCK_BYTES)), blocks), 0)
            requests, sent_bytes = relay.requests, relay.sent_bytes
            self._sync("small")
            self.samples.requests.append(relay.requests - requests)
            self.samples.sent_bytes.append(relay.sent_bytes - sent_bytes)

    def watch_lag(self, volume: Volume, intervals: int) -> None:
        self._primary.mirrors().enable("small", every=EVERY_SECONDS_MIN)
        self._sync("small")
        for _ in range(intervals):
            blocks, began, highest = self._some_blocks(), time.monotonic(), 0.0
            count = len(blocks)
            while (share := (time.monotonic() - began) / EVERY_SECONDS_MIN) < 1 or blocks:
                while len(blocks) > count * max(0, 1 - share):
                    volume.write(blocks.pop(), os.urandom(BLOCK_BYTES))
                highest = max(highest, self._standby.mirrors().get("small").lag_seconds)
                time.sleep(0.05)
            self.samples.lag_seconds.append(highest)
        self._primary.mirrors().enable("small", every="1d")

    def time_promotions(self) -> None:
        self._switch("small", self.samples.volume_bytes)
        self._primary.volumes().create("large", LARGE_BYTES)
        with self._primary.volumes().open("large") as volume:
            offsets = range(0, LARGE_BYTES, LARGE_BYTES // _LARGE_BLOCKS)
            deque(in_order(lambda at: volume.write(at, os.urandom(SECTOR_BYTES)), offsets), 0)
        self._mirror("large")
        self._switch("large", VOLUME_BYTES_MIN)

    def _switch(self, name: str, compared_bytes: int) -> None:
        """A planned switch, and a forced one back in the middle of a round."""
        first, second = self._primary, self._standby
        with first.volumes().open(name) as volume:
            content = [volume.read(at, PIECE_BYTES) for at in range(0, compared_bytes, PIECE_BYTES)]
        first.mirrors().demote(name)
        second.mirrors().sync(name)
        self._promote(second, name, content, force=False)
        first.mirrors().follow(name, rate=16 * TRANSFER_RATE_MIN)
        self._sync_back(name)
        with second.volumes().open(name) as volume:
            volume.write(0, os.urandom(VOLUME_BYTES_MIN))
        second.mirrors().sync(name)
        first.client.call("SyncMirror", MirrorRequest(name=name))
        _until(lambda: first.mirrors().get(name).is_busy)
        self._promote(first, name, content, force=True)

    def _sync_back(self, name: str) -> None:
        self._standby.mirrors().sync(name)
        self._primary.mirrors().sync(name)

    def _promote(self, cluster: Cluster, name: str, content: list[bytes], *, force: bool) -> None:
        began = time.monotonic()
        cluster.mirrors().promote(name, force=force)
        with cluster.volumes().open(name) as volume:
            volume.read(0, SECTOR_BYTES)
            how = "forced" if force else "planned"
            self.samples.promotion_seconds[f"{how} {name}"] = time.monotonic() - began
            for number, piece in enumerate(content):
                if volume.read(number * PIECE_BYTES, PIECE_BYTES) != piece:
                    raise CorruptError(f"The promoted volume differs in its MiB {number}.")
