"""Which attachments have a client that watches their map at this metaserver.

Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator


class MapWatches:
    def __init__(self) -> None:
        # What each open stream confirms. A new one may begin before the old one ends.
        self._versions: dict[int, list[int]] = {}
        self.missed_at: dict[int, float] = {}  # when health first found an attachment unwatched

    @contextlib.contextmanager
    def opened(self, attachment_id: int, confirmed_version: int = 0) -> Iterator[None]:
        versions = self._versions.setdefault(attachment_id, [])
        versions.append(confirmed_version)
        self.missed_at.pop(attachment_id, None)
        try:
            yield
        finally:
            versions.remove(confirmed_version)
            if not versions:
                del self._versions[attachment_id]

    def has_confirmed(self, attachment_id: int, version: int) -> bool:
        """Whether the client has a map of at least this version, and can follow a move (R27)."""
        return max(self._versions.get(attachment_id, [0])) >= version

    def is_open(self, attachment_id: int) -> bool:
        return attachment_id in self._versions
