"""The metaserver's side of curve_py/service/reopening.py: its files. Every call blocks."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence

from curve_py.access.credential import Credential
from curve_py.service.disk_watch import WatchedFile
from metaserver.adapters.raft_node import file_activity
from metaserver.domain.ports import RaftNode
from metaserver.entrypoints.bootstrap import open_node
from metaserver.entrypoints.settings import MetaserverSettings
from metaserver.features.members.records import Member


class MetaserverFiles:
    """Implements StoreFiles."""

    def __init__(
        self,
        settings: MetaserverSettings,
        credential: Credential,
        members: Callable[[], Sequence[Member]],
    ) -> None:
        # R1: a flag of the first start must not create a second store where the disk has vanished.
        first_start = dict.fromkeys(("bootstrap", "join", "rescue", "restore"), False)
        self._settings = settings.model_copy(update=first_start)
        self._credential = credential
        self._members = members
        self._wal = settings.data_dir.absolute() / "wal"
        self._new_wal = self._wal.with_suffix(".new")  # until this metaserver is a member

    def missing(self) -> str:
        return "" if self._wal.exists() or self._new_wal.exists() else str(self._wal)

    def open(self) -> RaftNode:
        return open_node(self._settings, self._members(), self._credential)

    def watched(self) -> list[WatchedFile]:
        with contextlib.suppress(FileNotFoundError):
            return [WatchedFile(self._wal, file_activity)]
        return [WatchedFile(self._wal, file_activity, self._new_wal)]

    def close(self, store: RaftNode) -> None:
        store.close()
