"""One real chunkserver with a fully mapped volume of terabytes, on a sparse loop device. May block.

The volume's blocks are mapped without being written (native/copyset/inflate.h). The store then has
the map, the memory and the checkpoints of a full disk, and takes only a few GiB of a real one.
"""

from __future__ import annotations

import contextlib
import importlib
import os
import signal
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from curve_py.bench.ending import output_of
from curve_py.bench.observer import Observer
from curve_py.bench.systems import CurveSystem
from curve_py.bench.temporary import temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import CurveTimeoutError, UnavailableError, UnsupportedError
from curve_py.local.cluster import STORE_BYTES_MIN
from curve_py.types import BLOCK_BYTES, CHUNK_BYTES, REGION_CHUNKS, SECTOR_BYTES

VOLUME = "full"
WAL_BYTES = 1024**3
_COMMAND_SECONDS = 60.0
_WAIT_SECONDS = 900.0
_POLL_SECONDS = 0.05
_KERNEL_SECTOR_BYTES = 512


@dataclass(frozen=True, slots=True)
class DeviceCounts:
    read_bytes: int
    written_bytes: int
    discarded_bytes: int


@contextlib.contextmanager
def sparse_device(size_bytes: int) -> Iterator[Path]:
    """A loop device on a sparse file in $TMPDIR. Raises CurveError."""
    if os.geteuid() != 0:
        raise UnsupportedError("A sparse store needs a loop device.", "Run this as root.")
    with tempfile.NamedTemporaryFile(prefix="curve-bench-disk-") as file:
        file.truncate(size_bytes)
        attach = ["losetup", "--find", "--show", "--direct-io=on", file.name]
        device = output_of(attach, _COMMAND_SECONDS).strip()
        try:
            yield Path(device)
        finally:
            output_of(["losetup", "--detach", device], _COMMAND_SECONDS)


def device_bytes_for(volume_bytes: int) -> int:
    return volume_bytes * 5 // 4


@contextlib.contextmanager
def sparse_store(observer: Observer, volume_bytes: int) -> Iterator[SparseStore]:
    """A cluster with that chunkserver, and with `VOLUME` still thin. Raises CurveError."""
    with (
        sparse_device(device_bytes_for(volume_bytes)) as device,
        temporary_cluster(
            observer, 1, STORE_BYTES_MIN, wal_bytes=WAL_BYTES, data_device=device
        ) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        store = SparseStore(CurveSystem(local), cluster, device, volume_bytes)
        _wait_until(lambda: "guards" in cluster.status().features_enabled, "has no delta log")
        cluster.volumes().create(VOLUME, volume_bytes)
        with cluster.volumes().open(VOLUME) as volume:
            for offset in range(0, volume_bytes, REGION_CHUNKS * CHUNK_BYTES):
                volume.write(offset, bytes(SECTOR_BYTES))
        yield store


def _wait_until(condition: Callable[[], bool], otherwise: str) -> None:
    deadline = time.monotonic() + _WAIT_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            raise CurveTimeoutError(f"After {_WAIT_SECONDS:g} s the chunkserver {otherwise}.")
        time.sleep(_POLL_SECONDS)


@dataclass(frozen=True, slots=True)
class SparseStore:
    system: CurveSystem
    cluster: Cluster
    device: Path
    volume_bytes: int

    def metric(self, name: str) -> float:
        return self.system.metrics(name)[0]

    def device_counts(self) -> DeviceCounts:
        fields = Path(f"/sys/block/{self.device.name}/stat").read_text().split()
        return DeviceCounts(*(int(fields[at]) * _KERNEL_SECTOR_BYTES for at in (2, 6, 13)))

    def inflate(self) -> None:
        """Maps all of the volume, or of its oldest snapshot."""
        self.system.wait_drained()
        self._kill()
        chunks = self.volume_bytes // CHUNK_BYTES
        native = importlib.import_module("curve_py._native.store")
        native.inflate_volume(str(self.device), chunks, REGION_CHUNKS)
        self._start()

    def restart(self) -> float:
        """Returns the processor seconds that the chunkserver has used when it serves again."""
        self._kill()
        self._start()
        fields = Path(f"/proc/{self._pid()}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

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

    def _pid(self) -> int | None:
        local = self.system.local
        return local.processes.pid(local.directory.load().chunkservers[0].name)

    def _kill(self) -> None:
        if (pid := self._pid()) is not None:
            os.kill(pid, signal.SIGKILL)
        _wait_until(lambda: self._pid() is None, "has not ended")

    def _start(self) -> None:
        local = self.system.local
        local.start_missing(local.directory.load())
        _wait_until(self._serves, "has not started")

    def _serves(self) -> bool:
        if self._pid() is None:
            raise UnavailableError("The chunkserver has ended during its start.")
        try:
            self.metric("used_bytes")
        except UnavailableError:
            return False
        return True
