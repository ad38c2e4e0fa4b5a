"""Writes the archive. A part that cannot be collected is named in it, and stops no other part.

Invariant: every text passes the redactor. Blocks.
"""

from __future__ import annotations

import dataclasses
import io
import json
import tarfile
import time
from collections.abc import Callable

from curve_py.errors import CurveError


class Archive:
    def __init__(self, tar: tarfile.TarFile, redact: Callable[[str], str]) -> None:
        self.names: list[str] = []
        self.missing: dict[str, str] = {}  # the reason, by name
        self._tar, self._redact = tar, redact

    def add(self, name: str, collect: Callable[[], object]) -> None:
        """Stores a text as it is, and anything else as JSON."""
        try:
            found = collect()
        except (CurveError, OSError) as error:
            self.missing[name] = self._redact(str(error))
            return
        text = found if isinstance(found, str) else json.dumps(found, indent=1, default=_plain)
        content = self._redact(text).encode(errors="replace")
        entry = tarfile.TarInfo(f"curve-diagnostics/{name}")
        entry.size, entry.mtime = len(content), int(time.time())
        self._tar.addfile(entry, io.BytesIO(content))
        self.names.append(name)


def _plain(value: object) -> object:
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dataclasses.asdict(value)
    return value.hex() if isinstance(value, bytes) else str(value)
