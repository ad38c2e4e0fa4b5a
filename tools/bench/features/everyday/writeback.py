"""fdatasync of scattered pages beside a reader, as in a database's checkpoint. May block.

The pages are in the first half of the device, and the reader reads the second half with direct I/O.
The reader therefore never waits for the writeback of a page that it wants.
"""

from __future__ import annotations

import mmap
import os
import random
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from curve_py.bench.network import Network
from curve_py.bench.space import CHUNKSERVERS

from bench.features.everyday.devices import Device, Pair, beside_release, sysfs_directory
from bench.features.everyday.rounds import UNCHANGED, Measures, Options, alternate, at_least
from bench.features.targets import Figure, Target

_PAGE_BYTES = 4096
_PAGES = 3000
_ROUND_TRIP_SECONDS = 0.002  # The kernel throttles writeback while reads take longer than this.
_Span = tuple[float, float]  # a start and an end on the monotonic clock


def measure(options: Options, pair: Pair) -> Iterator[Figure]:
    return _figures(options, pair, at_least("fdatasync", "fdatasync beside a reader", 1.15, 1.2))


def measure_with_slow_reads(options: Options) -> Iterator[Figure]:
    """Moves this process into a private network for good, so it must not have threads yet."""
    target = at_least("slow_fdatasync", "fdatasync beside a slow reader", 2.5, 3.8)
    network = Network()
    with (
        network.delayed(CHUNKSERVERS, _ROUND_TRIP_SECONDS),
        beside_release(options, options.small_volume_bytes, network.place) as pair,
    ):
        yield from _figures(options, pair, target)


def _figures(options: Options, pair: Pair, target: Target) -> Iterator[Figure]:
    rounds = alternate(options, target.title, pair, partial(_run, seconds=options.seconds))
    figure = rounds.ratio(target, "pages_per_second", "pages/s")
    throttles = [sysfs_directory(device.node) / "queue/wbt_lat_usec" for device in pair]
    figure.fields["wbt_lat_usec"] = [int(file.read_text()) for file in throttles if file.exists()]
    yield figure
    for kind in ("mean", "p99"):
        title = f"{target.title}: the reader's {kind}"
        latency = at_least(f"{target.name}_read_{kind}", title, *UNCHANGED)
        yield rounds.ratio(latency, f"{kind}_us", "us", inverse=True)


def _run(device: Device, seconds: float) -> Measures:
    """Syncs batches of pages for `seconds`. Only the reads that overlap a sync count."""
    half = device.size_bytes // _PAGE_BYTES // 2
    candidates = range(0, half, 2)  # The kernel would merge neighbours into one request.
    count = min(_PAGES, len(candidates))
    syncs: list[_Span] = []
    stop = threading.Event()
    with ThreadPoolExecutor(1) as thread:
        reader = thread.submit(_read_until, stop, device.node, range(half, 2 * half))
        try:
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline:
                syncs.append(_write_and_sync(device.node, random.sample(candidates, count)))
        finally:
            stop.set()
    device.system.wait_drained()
    latencies_us = []
    for start, end in reader.result():
        if any(start < sync_end and sync_start < end for sync_start, sync_end in syncs):
            latencies_us.append(1e6 * (end - start))
    latencies_us.sort()
    return {
        "pages_per_second": count * len(syncs) / sum(end - start for start, end in syncs),
        "mean_us": statistics.fmean(latencies_us),
        "p99_us": latencies_us[len(latencies_us) * 99 // 100],
    }


def _write_and_sync(node: str, pages: list[int]) -> _Span:
    content = os.urandom(_PAGE_BYTES)
    with open(node, "r+b", buffering=0) as file:
        for page in pages:
            os.pwrite(file.fileno(), content, page * _PAGE_BYTES)
        start = time.monotonic()
        os.fdatasync(file.fileno())
        return start, time.monotonic()


def _read_until(stop: threading.Event, node: str, pages: range) -> list[_Span]:
    reads = []
    descriptor = os.open(node, os.O_RDONLY | os.O_DIRECT)
    try:
        with mmap.mmap(-1, _PAGE_BYTES) as aligned:
            while not stop.is_set():
                offset = random.choice(pages) * _PAGE_BYTES
                start = time.monotonic()
                os.preadv(descriptor, [aligned], offset)
                reads.append((start, time.monotonic()))
    finally:
        os.close(descriptor)
    return reads
