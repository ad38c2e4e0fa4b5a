"""Remembers how far the metadata has come, so that reverted metaservers are noticed (R19).

Owns: the file `metadata-progress` beside the store. Only metaservers interpret its value. A missing
or damaged file means that this chunkserver is no witness. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import zlib
from pathlib import Path

from curve_py.base import supervisor
from curve_py.base.files import write_durably

_log = logging.getLogger(__name__)


class MetadataWitness:
    def __init__(self, store_path: Path) -> None:
        self._path = store_path / "metadata-progress"
        self._saving: asyncio.Task[None] | None = None
        self._has_complained = False
        self.progress = b""
        with contextlib.suppress(OSError, ValueError):
            value, checksum = self._path.read_text().split()
            if zlib.crc32(bytes.fromhex(value)) == int(checksum):
                self.progress = bytes.fromhex(value)

    def hear(self, progress: bytes) -> None:
        """Does not wait for the disk, which must not delay a heartbeat."""
        if progress and progress != self.progress:
            self.progress = progress
            if self._saving is None or self._saving.done():
                self._saving = supervisor.start(self._save())

    async def _save(self) -> None:
        saved = b""
        try:
            while saved != self.progress:
                saved = self.progress
                text = f"{saved.hex()} {zlib.crc32(saved)}\n"
                await asyncio.to_thread(write_durably, self._path, text)
        except OSError as error:
            if not self._has_complained:
                _log.warning("the metadata's progress is not saved", extra={"error": str(error)})
            self._has_complained = True
