"""The keepers and waiting agents that follow the holder in charge, as that holder sees them.

Invariant: a follower has been sent every descriptor and every change since, in order. A follower
that does not take a message is disconnected; it connects again and gets everything anew.
Messages: handover.py. Only the standard library. A send blocks for sockets.PEER_SECONDS at most.
"""

from __future__ import annotations

import socket
from pathlib import Path
from typing import Any

from node_agent import handover, sockets
from node_agent.descriptors import Descriptors


class Followers:
    """The owner calls step() when one of watched() is readable."""

    def __init__(self, directory: Path, held: Descriptors) -> None:
        """The caller has the directory's lock. Raises OSError."""
        self._held = held
        self._listener = sockets.Listener(directory / sockets.HOLDER_SOCKET)
        self._wishes: dict[socket.socket, handover.Wish | None] = {}

    def watched(self) -> list[int]:
        return [self._listener.fileno(), *(each.fileno() for each in self._wishes)]

    def step(self) -> None:
        for connection in self._listener.accept_all():
            self._wishes[connection] = None
            try:
                self._held.send_all(connection)
            except OSError:
                self._disconnect(connection)
        for connection in list(self._wishes):
            while sockets.wait_readable([connection.fileno()], 0):
                received = handover.receive(connection)
                if received is None:
                    self._disconnect(connection)
                    break
                if received[0]["is"] == "wish":
                    self._wishes[connection] = received[0]["to"]

    def wishing(self, *wishes: handover.Wish) -> list[socket.socket]:
        """The followers that have one of these wishes, in the order of the arguments."""
        return [each for wish in wishes for each, has in self._wishes.items() if has == wish]

    def forward(self, message: dict[str, Any], descriptor: int) -> None:
        """Sends a `put` or `drop` of the worker to all followers."""
        for connection in list(self._wishes):
            self._send(connection, message, descriptor)

    def release(self) -> None:
        """Lets the followers go that wish to leave."""
        for connection in self.wishing("leave"):
            self._wishes[connection] = None
            self._send(connection, {"is": "released"})

    def close(self, successor: socket.socket | None = None, lock: int = -1) -> None:
        """Disconnects all followers. A successor is sent the directory's lock first."""
        self._listener.close()  # Before the successor binds the same path.
        if successor in self._wishes:
            self._send(successor, {"is": "granted"}, lock)
        for connection in list(self._wishes):
            self._disconnect(connection)

    def _send(self, connection: socket.socket, message: dict[str, Any], passed: int = -1) -> None:
        try:
            handover.send(connection, message, passed)
        except OSError:
            self._disconnect(connection)

    def _disconnect(self, connection: socket.socket) -> None:
        del self._wishes[connection]
        connection.close()
