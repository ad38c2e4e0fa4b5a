"""The native raft node (`curve_py._native.metanode.MetaNode`) as the domain's RaftNode.

Owns: the translation of tuples to events and of errors. No call blocks. Thread: the asyncio loop;
the native thread is behind a bounded queue and an eventfd.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from curve_py.access.keyring import Keyring
from curve_py.errors import BusyError, ConfigError, CorruptError
from metaserver.domain import ports
from metaserver.features.members.records import Member

_EVENTS: dict[str, Callable[..., ports.RaftEvent]] = {
    cls.__name__: cls
    for cls in (
        ports.Committed,
        ports.ProposalFailed,
        ports.LeaderChanged,
        ports.ReadReady,
        ports.ReadFailed,
        ports.InstallSnapshot,
        ports.SnapshotWanted,
        ports.Stopped,
    )
}
_EXTENSION = "curve_py._native.metanode"
_STOPPED = ports.NodeView("", 0, None, 0, 0, 0, 0, 0, ())


def file_activity(device: int, inode: int) -> Mapping[str, int]:
    """Implements disk_watch.ReadActivity for the node's WAL. Any thread."""
    return dict(importlib.import_module(_EXTENSION).file_activity(device, inode))


def open_native(
    *,
    data_dir: Path,
    node_id: bytes,
    listen: str,
    members: list[tuple[bytes, str]],
    leaving: list[bytes],
    secret: bytes,
    bootstrap: bool,
    rescue: bool,
    join: bool,
    wal_bytes: int,
) -> NativeRaftNode:
    """Raises CurveError, also where the native part is not installed."""
    try:
        native = importlib.import_module(_EXTENSION)
    except ImportError as error:
        raise ConfigError(
            f"The native part of the metaserver cannot be loaded: {error}.",
            "Install the package again: pip install .",
        ) from None
    try:
        node = native.MetaNode(
            data_dir=str(data_dir),
            node_id=node_id,
            listen=listen,
            members=members,
            leaving=leaving,
            secret=secret,
            bootstrap=bootstrap,
            rescue=rescue,
            join=join,
            wal_bytes=wal_bytes,
        )
    except CorruptError as error:
        raise CorruptError(error.message, ports.DAMAGE_REMEDY) from None
    return NativeRaftNode(node)


class NativeRaftNode:
    """Implements ports.RaftNode."""

    def __init__(self, native: Any) -> None:
        self._native = native
        self._is_stopped = False

    def start(self) -> None:
        self._native.start()

    def stop(self) -> None:
        self._is_stopped = True
        self._native.stop()

    def close(self) -> None:
        self._is_stopped = True
        self._native.close()

    def fileno(self) -> int:
        return int(self._native.fileno())

    def poll(self, max_events: int) -> list[ports.RaftEvent]:
        return [_EVENTS[name](*fields) for name, *fields in self._native.poll(max_events)]

    def propose(self, command: bytes) -> int:
        try:
            return int(self._native.propose(command))
        except BusyError:
            raise ports.QueueFullError from None

    def read_index(self) -> int:
        try:
            return int(self._native.read_index())
        except BusyError:
            raise ports.QueueFullError from None

    def transfer(self, node_id: bytes, for_long: bool) -> None:
        self._native.transfer(node_id, for_long)

    def set_members(self, members: Sequence[Member], applied_term: int) -> None:
        listed = [(member.node_id, member.peer_address, member.leaving) for member in members]
        self._native.set_members(listed, applied_term)

    def set_keyring(self, keyring: Keyring) -> None:
        tls = max(keyring.access, keyring.data_tls)
        self._native.set_access(keyring.secrets, tls)

    def snapshot_begin(self, index: int, term: int) -> None:
        self._native.snapshot_begin(index, term)

    def snapshot_write(self, data: bytes) -> None:
        self._native.snapshot_write(data)

    def snapshot_commit(self) -> None:
        self._native.snapshot_commit()

    def status(self) -> ports.NodeView:
        if self._is_stopped:
            return _STOPPED
        view: dict[str, Any] = self._native.status()
        return ports.NodeView(
            role=str(view["role"]),
            term=int(view["term"]),
            leader_id=view.get("leader_id") or None,
            commit_index=int(view["commit_index"]),
            applied_index=int(view["applied_index"]),
            first_index=int(view["first_index"]),
            last_index=int(view["last_index"]),
            wal_bytes=int(view["wal_bytes"]),
            lag_entries=tuple(
                (bytes(member["node_id"]), int(member["lag_entries"]))
                for member in view.get("members", ())
            ),
            voters=tuple(view["voters"]),
            learners=tuple(view["learners"]),
            contradicted=view.get("contradicted", False),
        )
