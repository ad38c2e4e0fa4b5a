"""The chunkserver's side of curve_py/service/reopening.py: its files, and the report of a fault.

A chunkserver sends no heartbeats while its disk is faulty. If the disk returns under another device
number, the process exits: systemd grants the numbers that a unit's devices had at its start.
Thread: never the asyncio loop, which a hung disk can block.
"""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from collections.abc import Callable
from pathlib import Path

from chunkserver.devices import readable_path
from chunkserver.lost import is_absent
from chunkserver.native import extension
from chunkserver.ports import NativeStore
from chunkserver.settings import ChunkserverSettings
from chunkserver.store import open_store
from curve_py.access.credential import Credential
from curve_py.base import clock, supervisor
from curve_py.errors import ConflictError, CurveError, UnavailableError
from curve_py.proto.meta_pb2 import ReportDiskFaultRequest
from curve_py.service.disk_watch import WatchedFile
from curve_py.service.meta_client import MetaClient
from curve_py.service.reopening import Reopener

_CALL_SECONDS = 2.0


class ChunkserverFiles:
    """Implements StoreFiles for the store with which the process has started."""

    def __init__(
        self, settings: ChunkserverSettings, credential: Credential, native: NativeStore
    ) -> None:
        self._settings = settings
        self._credential = credential
        self._paths = (settings.wal.absolute(), settings.data.absolute())
        self._store_id, self._cluster_id = native.store_id, native.cluster_id
        self._numbers = {path: _device_number(path) for path in self._paths}
        self._renumbered: Path | None = None
        self.on_renumbered: Callable[[], object] = lambda: None  # any thread

    def missing(self) -> str:
        for path, number in self._numbers.items():
            if _device_number(path) not in (0, number) and _is_forbidden(path):
                self._renumbered = path
                self.on_renumbered()
                return str(path)
        return next((str(path) for path in self._paths if is_absent(path, self._store_id)), "")

    def check_not_renumbered(self) -> None:
        """Raises UnavailableError if only a new process could open the store."""
        if self._renumbered is not None:
            raise UnavailableError(
                f"{self._renumbered} is back under a device number that this process may not open.",
                "Start the chunkserver again. Under systemd, that happens by itself.",
            )

    def open(self) -> NativeStore:
        # The zeros may have caused the fault by filling a thin disk, and would cause it again.
        native = open_store(self._settings, self._credential, may_prewrite=False)
        if native.store_id != self._store_id:
            native.close()
            raise ConflictError(f"{self._settings.data} holds another store now.")
        return native

    def watched(self) -> list[WatchedFile]:
        activity = extension().file_activity
        return [WatchedFile(path, activity, readable_path(path)) for path in self._paths]

    def close(self, store: NativeStore) -> None:
        store.close()

    def begin_reporting(self, reopener: Reopener[NativeStore]) -> None:
        """Tells the metaservers of the fault for as long as it lasts. Never blocks."""
        supervisor.keep_in_thread("curve-disk-report", self._report, reopener)

    def _report(self, reopener: Reopener[NativeStore]) -> None:
        with MetaClient(self._settings.metaservers, self._credential) as client:
            while (fault := reopener.fault) is not None:
                request = ReportDiskFaultRequest(
                    cluster_id=self._cluster_id,
                    store_id=self._store_id,
                    pid=os.getpid(),
                    hostname=socket.gethostname(),
                    fault=fault,
                )
                with contextlib.suppress(CurveError):
                    client.call("ReportDiskFault", request, _CALL_SECONDS)
                clock.sleep(self._settings.heartbeat_interval_ms / 1000)


def _device_number(path: Path) -> int:
    """0 for a file, and if nothing is there."""
    try:
        return path.stat().st_rdev
    except OSError:
        return 0


def _is_forbidden(device: Path) -> bool:
    """Whether a cgroup's list of devices refuses it. A wrong owner or mode gives EACCES."""
    try:
        os.close(os.open(device, os.O_RDONLY))
    except OSError as error:
        return error.errno == errno.EPERM
    return False
