"""Calls of Python functions in another process: in the guest, on a node or in a Pod.

A function travels by its name, so both sides must be able to import it. Its result or exception
comes back. Each call has a connection and a thread of its own, so a call that waits for NFS does
not hold up the others. The processes listen only in the test's own network. Only the standard
library is used, because imports are slow in the guest.

As a program: python -m vm.common.remote ADDRESS PORT
"""

from __future__ import annotations

import functools
import pickle
import socket
import sys
import threading
from collections.abc import Callable
from typing import Any

from harness.wait import eventually

PORT = 7000
SECONDS = 600  # the limit of every call and every wait

eventually_in_guest = functools.partial(eventually, seconds=SECONDS, pause_seconds=0.5)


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
