"""Calls of Python functions in another process: in the guest, on a node or in a Pod.

A function travels by its name, so both sides must be able to import it. Its result or exception
comes back. Each call has a connection and a thread of its own, so a call that waits for NFS does
not hold up the others. The processes listen only in the test's own network. Only the standard
library is used, because imports are slow in the guest.

As a program: python -m vm.common.remote ADDRESS PORT
"""

from __future__ import annotations

import pickle
import socket
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

PORT = 7000
SECONDS = 600  # the limit of every call and every wait


class Remote:
    def __init__(self, address: str, port: int = PORT) -> None:
        self.address = address
        self._port = port

    def call(self, function: Callable[..., Any], *arguments: Any, **keywords: Any) -> Any:
        with socket.create_connection((self.address, self._port), SECONDS) as connection:
            connection.sendall(pickle.dumps((function, arguments, keywords)))
            with connection.makefile("rb") as stream:
                result, error = pickle.load(stream)
        if error is not None:
            raise error
        return result

    def answers(self) -> bool:
        try:
            socket.create_connection((self.address, self._port), 2).close()
        except OSError:
            return False
        return True


def until(condition: Callable[[], Any], what: str, pause_seconds: float = 0.5) -> Any:
    """Returns the first true value of the condition."""
    deadline = time.monotonic() + SECONDS
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(pause_seconds)
    return value


def _answer(connection: socket.socket) -> None:
    with connection, connection.makefile("rb") as stream:
        if not stream.peek(1):
            return
        try:
            function, arguments, keywords = pickle.load(stream)
            outcome = (function(*arguments, **keywords), None)
        except Exception as error:
            outcome = (None, error)
        connection.sendall(pickle.dumps(outcome))


def serve(address: str, port: int = PORT) -> None:
    with socket.create_server((address, port)) as listener:
        while True:
            threading.Thread(target=_answer, args=(listener.accept()[0],), daemon=True).start()


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]))
