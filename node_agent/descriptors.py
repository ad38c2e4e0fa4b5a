"""The descriptors of /dev/fuse that one process holds, by the UUID of their volumes.

A FUSE device lives as long as any process holds its descriptor, so a copy must be closed as soon
as the agent has given the device up. Each copy carries `attached_at_ms` of its device's record.
That tells it from the descriptor of an earlier device of the same volume, also in a process that
has missed messages. Only the standard library. May block (disk).
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
from pathlib import Path
from typing import Any, NamedTuple

from node_agent import handover
from node_agent.systemd_store import SystemdStore

UNKNOWN = 0  # in place of attached_at_ms: the sender or the record did not say


def pin_mount_namespace() -> None:
    """Makes the kernel close this process's devices before it unmounts anything on its behalf.

    The last process of a mount namespace unmounts its file systems as it exits, while its files are
    still open. A killed agent would then wait for ever for writes to its own devices. A descriptor
    of the namespace, which stays open, delays the unmounting until all files are closed.
    """
    with contextlib.suppress(FileNotFoundError):  # without /proc
        os.open("/proc/self/ns/mnt", os.O_RDONLY)


class Copy(NamedTuple):
    descriptor: int
    attached_at_ms: int


class Descriptors:
    """Owns every descriptor that it is given. A `store` has a copy of each."""

    def __init__(self, store: SystemdStore | None = None) -> None:
        self._store = store
        inherited = store.inherited() if store else ()
        self._copies = {uuid: Copy(descriptor, time) for uuid, time, descriptor in inherited}

    def __bool__(self) -> bool:
        return bool(self._copies)

    def uuids(self) -> set[str]:
        return set(self._copies)

    def put(self, uuid: str, copy: Copy) -> None:
        self.drop(uuid)
        self._copies[uuid] = copy
        if self._store:
            self._store.put(uuid, copy.attached_at_ms, copy.descriptor)

    def drop(self, uuid: str) -> None:
        if copy := self._copies.pop(uuid, None):
            os.close(copy.descriptor)
            if self._store:
                self._store.drop(uuid, copy.attached_at_ms)

    def apply(self, message: dict[str, Any], descriptor: int) -> None:
        """Follows a message `put`, `held` or `drop`."""
        if message["is"] == "drop":
            self.drop(message["key"])
        elif descriptor >= 0:
            self.put(message["key"], Copy(descriptor, message.get("attached_at_ms", UNKNOWN)))

    def send_all(self, connection: socket.socket) -> None:
        """Sends `held` for each descriptor, then `end`. Raises OSError."""
        for uuid, copy in self._copies.items():
            message = {"is": "held", "key": uuid, "attached_at_ms": copy.attached_at_ms}
            handover.send(connection, message, copy.descriptor)
        handover.send(connection, {"is": "end"})

    def drop_stale(self, directory: Path) -> None:
        """Closes the descriptors of devices that have no record any more."""
        if not self._copies:
            return
        try:
            recorded = recorded_devices(directory)
        except OSError:
            return  # Closing cannot be undone, so it needs proof.
        for uuid, copy in list(self._copies.items()):
            times = {recorded.get(uuid), copy.attached_at_ms} - {UNKNOWN}
            if uuid not in recorded or len(times) > 1:
                self.drop(uuid)


def recorded_devices(directory: Path) -> dict[str, int]:
    """`attached_at_ms` of each record (records.py) of an agent, by UUID. Raises OSError."""
    found = {}
    try:
        paths = [path for path in (directory / "records").iterdir() if path.suffix == ".json"]
    except FileNotFoundError:
        return {}
    for path in paths:
        try:
            found[path.stem] = int(json.loads(path.read_text())["attached_at_ms"])
        except FileNotFoundError:
            continue
        except (OSError, ValueError, TypeError, KeyError):
            found[path.stem] = UNKNOWN
    return found
