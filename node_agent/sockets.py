"""The unix sockets on which holders and keepers find each other in the agent's directory.

Only the directory's owner can connect to them. They are addressed through /proc/self/fd, so the
length of the directory's path does not matter. A peer that reads or writes nothing for
PEER_SECONDS is given up. Only the standard library.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
from collections.abc import Iterable, Iterator
from pathlib import Path

HOLDER_SOCKET = "holder.sock"
KEEPERS_FOLDER = "keepers"
PEER_SECONDS = 5.0


class Listener:
    """A socket that accepts connections from the moment at which its path exists."""

    def __init__(self, path: Path) -> None:
        """Replaces an earlier socket of that path. Raises OSError."""
        self._path = path
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        fresh = path.with_suffix(".new")
        fresh.unlink(missing_ok=True)
        with _address(fresh) as address:
            self._socket.bind(address)
        fresh.chmod(0o600)
        self._socket.listen()
        self._socket.setblocking(False)
        fresh.replace(path)

    def fileno(self) -> int:
        return self._socket.fileno()

    def accept_all(self) -> Iterator[socket.socket]:
        """The connections that are waiting. Never blocks."""
        while True:
            try:
                connection, _ = self._socket.accept()
            except OSError:
                return
            connection.settimeout(PEER_SECONDS)
            yield connection

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self._path.unlink()
        self._socket.close()


def connect(path: Path) -> socket.socket | None:
    """None when no process listens there. Raises OSError."""
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    connection.settimeout(PEER_SECONDS)
    try:
        with _address(path) as address:
            connection.connect(address)
    except OSError as error:
        connection.close()
        if isinstance(error, (FileNotFoundError, ConnectionRefusedError)):
            return None
        raise
    return connection


def wait_readable(descriptors: Iterable[int], seconds: float | None) -> bool:
    """Whether one of them became readable, or was closed by its peer, in time. None: no limit."""
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(None if seconds is None else seconds * 1000))


@contextlib.contextmanager
def _address(path: Path) -> Iterator[str]:
    folder = os.open(path.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{folder}/{path.name}"
    finally:
        os.close(folder)
