"""Measures the file system of the metaserver's data directory, which is often the host's own."""

from __future__ import annotations

import contextlib
import math
import shutil
import threading
from pathlib import Path

from curve_py.base import clock
from curve_py.proto.health_pb2 import FileSystemSpace

_FRESH_SECONDS = 2.0


class FreeSpace:
    """Never blocks, because a faulty disk may: it answers with the previous measurement."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._found: FileSystemSpace | None = None
        self._due_at = -math.inf
        self.latest()

    def latest(self) -> FileSystemSpace | None:
        if clock.monotonic() >= self._due_at:
            self._due_at = math.inf
            threading.Thread(target=self._measure, daemon=True).start()
        return self._found

    def _measure(self) -> None:
        found = None
        with contextlib.suppress(OSError):
            total, _, free = shutil.disk_usage(self._directory)
            found = FileSystemSpace(path=str(self._directory), total_bytes=total, free_bytes=free)
        self._found, self._due_at = found, clock.monotonic() + _FRESH_SECONDS
