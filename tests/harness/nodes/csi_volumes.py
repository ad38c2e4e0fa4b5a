"""Writes to the volumes of a CSI node, and grows them."""

from __future__ import annotations

import os
import threading
from pathlib import Path

from csi_driver.proto import csi_pb2 as csi
from harness.nodes.csi import (
    CsiNode,
)


def file_system_bytes(path: Path) -> int:
    found = os.statvfs(path)
    return found.f_blocks * found.f_frsize


def expand(node: CsiNode, volume: str, size_bytes: int) -> int:
    """The controller's half."""
    answer = node.call(
        "ControllerExpandVolume",
        csi.ControllerExpandVolumeRequest(
            volume_id=volume, capacity_range=csi.CapacityRange(required_bytes=size_bytes)
        ),
    )
    assert answer.node_expansion_required
    grown: int = answer.capacity_bytes
    return grown


def expand_here(node: CsiNode, volume: str, path: Path) -> int:
    """The node's half."""
    answer = node.call(
        "NodeExpandVolume", csi.NodeExpandVolumeRequest(volume_id=volume, volume_path=str(path))
    )
    grown: int = answer.capacity_bytes
    return grown


class Writer:
    """Writes to files of a directory until stopped; every write must succeed."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._stop = threading.Event()
        self.written = 0
        self.error: OSError | None = None
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        block = os.urandom(64 * 1024)
        try:
            while not self._stop.wait(0.005 if self.written else 0):
                with open(self._directory / f"w{self.written % 8}", "wb") as file:
                    file.write(block)
                    os.fsync(file.fileno())
                self.written += 1
        except OSError as error:
            self.error = error

    def stop(self) -> None:
        self._stop.set()
        self._thread.join()
        assert self.error is None
        assert self.written
