"""Real chunkservers with a fully mapped volume of terabytes, on sparse loop devices. May block.

The volume's blocks are mapped without being written (native/copyset/inflate.h). The store then has
the map, the memory and the checkpoints of a full disk, and takes only a few GiB of a real one.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from curve_py.base import clock
from curve_py.base.types import BLOCK_BYTES, CHUNK_BYTES, REGION_CHUNKS, SECTOR_BYTES
from curve_py.bench.host import process_cpu_seconds
from curve_py.bench.observer import Observer
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import sparse_device, temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import CurveTimeoutError, UnavailableError
from curve_py.local.cluster import STORE_BYTES_MIN

VOLUME = "full"
WAL_BYTES = 1024**3
_WAIT_SECONDS = 900.0
_POLL_SECONDS = 0.05
_KERNEL_SECTOR_BYTES = 512


@dataclass(frozen=True, slots=True)
class DeviceCounts:
    read_bytes: int
    written_bytes: int
    discarded_bytes: int


def device_bytes_for(volume_bytes: int) -> int:
    return volume_bytes * 5 // 4


@contextlib.contextmanager
def sparse_store(
    observer: Observer,
    volume_bytes: int,
    *,
    replicas: int = 1,
    wal_bytes: int = WAL_BYTES,
    options: str = "",
) -> Iterator[SparseStore]:
    """A cluster with a chunkserver for each replica, and with `VOLUME` still thin. A single replica
    keeps all its checksums in memory, whatever `options` says. Raises CurveError.
    """
    with contextlib.ExitStack() as stack:
        size_bytes = device_bytes_for(volume_bytes)
        devices = [stack.enter_context(sparse_device(size_bytes)) for _ in range(replicas)]
        local = stack.enter_context(
            temporary_cluster(
                observer,
                replicas,
                STORE_BYTES_MIN,
                wal_bytes=wal_bytes,
                options=options,
                data_devices=devices,
                # A loop device can stall for long over a huge file, which would close the store.
                disk_timeout_seconds=int(_WAIT_SECONDS),
            )
        )
        cluster = stack.enter_context(Cluster.connect(local.directory.path))
        _wait_until(lambda: "guards" in cluster.status().features_enabled, "has no delta log")
        cluster.volumes().create(VOLUME, volume_bytes)
        with cluster.volumes().open(VOLUME) as volume:
            for offset in range(0, volume_bytes, REGION_CHUNKS * CHUNK_BYTES):
                volume.write(offset, bytes(SECTOR_BYTES))
        yield SparseStore(CurveSystem(local), cluster, devices, volume_bytes)


def _wait_until(condition: Callable[[], bool], otherwise: str) -> None:
    if not clock.poll(condition, _WAIT_SECONDS, _POLL_SECONDS):
        raise CurveTimeoutError(f"After {_WAIT_SECONDS:g} s the chunkserver {otherwise}.")


@dataclass(frozen=True, slots=True)
class SparseStore:
    """Each store holds the whole volume. The figures are those of the first one."""

    system: CurveSystem
    cluster: Cluster
    devices: list[Path]
    volume_bytes: int

    def metric(self, name: str) -> float:
        return self.system.metrics(name)[0]

    def device_counts(self) -> DeviceCounts:
        fields = Path(f"/sys/block/{self.devices[0].name}/stat").read_text().split()
        return DeviceCounts(*(int(fields[at]) * _KERNEL_SECTOR_BYTES for at in (2, 6, 13)))

    def inflate(self) -> None:
        """Maps all of the volume, or of its oldest snapshot."""
        self.system.wait_drained()
        self.kill()
        chunks = self.volume_bytes // CHUNK_BYTES
        native = importlib.import_module("curve_py._native.store")

        def inflate(device: Path) -> None:
            native.inflate_volume(str(device), chunks, REGION_CHUNKS)

        with ThreadPoolExecutor() as pool:
            list(pool.map(inflate, self.devices))
        self.start()

    def restart(self) -> float:
        """Returns the processor seconds that the chunkserver has used when it serves again."""
        self.kill()
        self.start()
        return process_cpu_seconds(self.pids()[0])

    def memory_bytes(self) -> tuple[int, int]:
        """The present and the highest resident size of the largest chunkserver."""
        texts = [Path(f"/proc/{pid}/status").read_text() for pid in self.pids()]
        now, peak = (
            1024 * max(int(text.partition(key)[2].split()[0]) for text in texts)
            for key in ("VmRSS:", "VmHWM:")
        )
        return now, peak

    def delete_volume(self) -> None:
        """Returns when its space is free."""
        self.cluster.volumes().delete(VOLUME, force=True, skip_trash=True)
        _wait_until(lambda: self._held_bytes() < self.volume_bytes / 20, "keeps a deleted volume")

    def _held_bytes(self) -> float:
        return self.metric("used_bytes") + self.metric("blocks_pending_free") * BLOCK_BYTES

    def wait_for_discards(self, quiet_seconds: float = 3.0) -> None:
        """Returns when the device has had no discard for so long."""
        before = None
        while (now := self.device_counts().discarded_bytes) != before:
            before = now
            time.sleep(quiet_seconds)

    def pids(self) -> list[int]:
        """The pids of the running chunkservers."""
        return self.system.processes().get("chunkserver", [])

    def kill(self) -> None:
        for pid in self.pids():
            os.kill(pid, signal.SIGKILL)
        _wait_until(lambda: not self.pids(), "has not ended")

    def start(self) -> None:
        local = self.system.local
        local.start_missing(local.directory.load())
        _wait_until(self._serves, "has not started")

    def _serves(self) -> bool:
        if len(self.pids()) < len(self.devices):
            raise UnavailableError("The chunkserver has ended during its start.")
        try:
            self.metric("used_bytes")
        except UnavailableError:
            return False
        return True
