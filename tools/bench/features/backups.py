"""What backups cost, and how soon a restored volume can be read. Main thread; may block.

Only one cluster exists at a time, so the disk holds the large volume four times: in three stores
and in the bucket. docs/reference/benchmarks.md defines the figures.
"""

from __future__ import annotations

import os
import random
import re
import shutil
import tempfile
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median

from boto3.exceptions import S3UploadFailedError

from curve_py.backup.parallel import in_order
from curve_py.backup.s3 import Bucket
from curve_py.base.types import BLOCK_BYTES, SECTOR_BYTES
from curve_py.bench.ending import run_program
from curve_py.bench.failover import wait_caught_up
from curve_py.bench.observer import Observer
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import CorruptError, HostExhaustedError, UnavailableError
from curve_py.local.processes import console_script
from curve_py.parsing.sizes import format_size

from bench.features.bucket import stored_bytes, temporary_bucket
from bench.features.targets import Figure, Target

PIECE_BYTES = 1024**2
VOLUME_BYTES_MIN = 8 * PIECE_BYTES  # 1 % of it is a block
_NOISE_PIECES = 61  # more than any compressor's window
_WAL_BYTES = 128 * 1024**2
_SPARE_BYTES = 256 * 1024**2
_COMMAND_SECONDS = 120.0


@dataclass(slots=True)
class Samples:
    """What was measured with one size of volume."""

    volume_bytes: int
    first_backup_seconds: float = 0  # includes the start of the worker
    changed_bytes: int = 0
    incremental_bytes: int = 0
    backup_memory_bytes: int = 0
    load_memory_bytes: int = 0
    load_seconds: float = 0
    backup_seconds: list[float] = field(default_factory=list)
    upload_seconds: list[float] = field(default_factory=list)
    cold_seconds: list[float] = field(default_factory=list)
    warm_seconds: list[float] = field(default_factory=list)


def figures(small: Samples, large: Samples) -> list[Figure]:
    cold = max(median(each.cold_seconds) for each in (small, large))
    warm = max(median(each.warm_seconds) for each in (small, large))
    sent = max(each.incremental_bytes / each.changed_bytes for each in (small, large))
    rate = median(small.upload_seconds) / median(small.backup_seconds)
    backup_growth = large.backup_memory_bytes / small.backup_memory_bytes
    load_growth = large.load_memory_bytes / small.load_memory_bytes
    return [
        Target("first_read_cold", "first read, no worker yet", "s", 10).judge(cold),
        Target("first_read_warm", "first read, worker running", "s", 10).judge(warm),
        Target("incremental", "sent for 1 % of the blocks", must=2).judge(sent),
        Target("throughput", "backup beside a plain upload", at_most=False).judge(rate),
        Target("backup_memory", "worker's memory, backup", must=2).judge(backup_growth),
        Target("load_memory", "worker's memory, restore", must=2).judge(load_growth),
    ]


def measure(
    observer: Observer, url: str, small_bytes: int, large_bytes: int, runs: int
) -> list[Samples]:
    """Returns the samples of both sizes, which are whole MiB. Raises CurveError."""
    _check_space(large_bytes, copies=0 if url else 1)
    _check_space(small_bytes, copies=1 if url else 2 + 2 * runs)
    found = []
    for size_bytes, upload_runs in ((small_bytes, runs), (large_bytes, 0)):
        with temporary_bucket(url) as bucket:
            trial = _Trial(observer, bucket, size_bytes)
            trial.back_up(upload_runs)
            for run in range(runs):
                trial.restore(whole=run == runs - 1)
            found.append(trial.samples)
    return found


def _store_bytes(volume_bytes: int) -> int:
    """Leaves space for the store's metadata and headroom, and the part that no load may fill."""
    return volume_bytes // PIECE_BYTES * 112 // 100 * PIECE_BYTES + _SPARE_BYTES


def _check_space(volume_bytes: int, copies: int) -> None:
    wanted = 3 * (_store_bytes(volume_bytes) + _WAL_BYTES) + copies * volume_bytes
    where = tempfile.gettempdir()
    if wanted > (free := shutil.disk_usage(where).free):
        raise HostExhaustedError(
            f"The benchmark needs {format_size(wanted)}; {where} has {format_size(free)} free.",
            "Name a directory on a larger disk in TMPDIR, or give smaller sizes.",
        )


class _Trial:
    """The measurements with one size of volume."""

    def __init__(self, observer: Observer, bucket: Bucket, size_bytes: int) -> None:
        self._observer, self._bucket, self._size_bytes = observer, bucket, size_bytes
        self._url = str(bucket.location)
        self._noise = [os.urandom(PIECE_BYTES) for _ in range(_NOISE_PIECES)]
        self._offsets = range(0, size_bytes, PIECE_BYTES)
        self.samples = Samples(size_bytes)

    def back_up(self, upload_runs: int) -> None:
        samples = self.samples
        with self._cluster("backups") as (cluster, system):
            cluster.volumes().create("data", self._size_bytes)
            with cluster.volumes().open("data") as volume:
                deque(in_order(lambda at: volume.write(at, self._piece(at)), self._offsets), 0)
                for name in ("first", *range(upload_runs)):
                    cluster.snapshots().create(f"data@{name}")
                blocks = range(0, self._size_bytes, BLOCK_BYTES)
                for offset in random.sample(blocks, len(blocks) // 100):
                    samples.changed_bytes += volume.write(offset, os.urandom(BLOCK_BYTES))
            cluster.snapshots().create("data@changed")
            system.wait_drained()
            samples.first_backup_seconds = self._backup(cluster, "data@first", full=True)
            before = stored_bytes(self._bucket)
            self._backup(cluster, "data@changed", full=False)
            samples.incremental_bytes = stored_bytes(self._bucket) - before
            samples.backup_memory_bytes = _worker_peak_bytes(system)
            for run in range(upload_runs):
                samples.upload_seconds.append(self._upload(f"plain-{run}"))
                samples.backup_seconds.append(self._backup(cluster, f"data@{run}", full=True))

    def restore(self, *, whole: bool) -> None:
        with self._cluster("restores") as (cluster, system):
            self.samples.cold_seconds.append(self._first_read(cluster, system, "cold"))
            cluster.volumes().delete("cold")
            system.wait_drained()
            began = time.monotonic()
            self.samples.warm_seconds.append(self._first_read(cluster, system, "warm"))
            if not whole:
                return
            if load_id := cluster.volumes().get("warm").load_id:
                cluster.transfers().wait(load_id)
            self.samples.load_seconds = time.monotonic() - began
            self.samples.load_memory_bytes = _worker_peak_bytes(system)
            with cluster.volumes().open("warm") as volume:
                pieces = in_order(lambda at: volume.read(at, PIECE_BYTES), self._offsets)
                for offset, piece in zip(self._offsets, pieces, strict=True):
                    self._compare(offset, piece)

    @contextmanager
    def _cluster(self, purpose: str) -> Iterator[tuple[Cluster, CurveSystem]]:
        self._observer.note(f"{purpose} of {format_size(self._size_bytes)}")
        store_bytes = _store_bytes(self._size_bytes)
        with (
            temporary_cluster(self._observer, 3, store_bytes, wal_bytes=_WAL_BYTES) as local,
            Cluster.connect(local.directory.path) as cluster,
        ):
            wait_caught_up(cluster.client)
            yield cluster, CurveSystem(local)

    def _piece(self, offset: int) -> bytes:
        """Backups do not deduplicate, so the content may repeat."""
        return self._noise[offset // PIECE_BYTES % _NOISE_PIECES]

    def _compare(self, offset: int, data: bytes) -> None:
        if data != self._piece(offset)[offset % PIECE_BYTES :]:
            raise CorruptError(f"The restored volume differs from the original at offset {offset}.")

    def _backup(self, cluster: Cluster, snapshot: str, *, full: bool) -> float:
        began = time.monotonic()
        cluster.transfers().wait(cluster.backups().create(snapshot, self._url, full=full).task_id)
        return time.monotonic() - began

    def _upload(self, name: str) -> float:
        at = self._bucket.location
        with tempfile.NamedTemporaryFile(prefix="curve-bench-") as file, self._bucket.errors():
            file.writelines(map(self._piece, self._offsets))
            file.flush()
            os.fsync(file.fileno())
            began = time.monotonic()
            try:
                self._bucket.client.upload_file(file.name, at.bucket, f"{at.path}/{name}")
            except S3UploadFailedError as error:
                raise UnavailableError(str(error), "Check the bucket's rights and space.") from None
            return time.monotonic() - began

    def _first_read(self, cluster: Cluster, system: CurveSystem, name: str) -> float:
        """Reads the last sector, which the background load reaches last."""
        command = [console_script("curve"), "backup", "restore", "data@first", name]
        command += ["--from", self._url, "--dir", str(system.directory)]
        offset, began = self._size_bytes - SECTOR_BYTES, time.monotonic()
        if (done := run_program(command, _COMMAND_SECONDS)).returncode:
            reason = " ".join(line.removeprefix("curve: ") for line in done.stderr.splitlines())
            raise UnavailableError(f"`curve backup restore` failed. {reason}")
        with cluster.volumes().open(name) as volume:
            self._compare(offset, volume.read(offset, SECTOR_BYTES))
            return time.monotonic() - began


def _worker_peak_bytes(system: CurveSystem) -> int:
    """The worker is the only child of a metaserver."""
    parents = system.processes()["metaserver"]
    peaks = []
    for path in Path("/proc").glob("[0-9]*/status"):
        try:
            found = re.search(rb"PPid:\s+(\d+).*VmHWM:\s+(\d+)", path.read_bytes(), re.DOTALL)
        except OSError:
            continue
        if found and int(found[1]) in parents:
            peaks.append(int(found[2]) * 1024)
    if not peaks:
        raise UnavailableError("The worker has exited.", "Check the host's memory.")
    return max(peaks)
