"""`curve-agent --keep DIR`: keeps the devices of an agent alive while no agent runs.

A keeper follows the holder that is in charge of the directory and has a copy of each of its
descriptors. It gives the copies to the next holder. An agent that stands by is a keeper too.
Invariants: a keeper that is asked to stop stays until a holder lets it go or its time is up, so a
keeper and a holder that stop together never rely on each other; without a holder it keeps only
the descriptors that the records name. Messages: handover.py. Only the standard library.
"""

from __future__ import annotations

import argparse
import contextlib
import logging
import os
import socket
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from node_agent import handover, sockets
from node_agent.descriptors import Descriptors
from node_agent.signals import STOP_SIGNALS, Signals

RETRY_SECONDS = 0.1  # between two looks for a holder
_log = logging.getLogger(__name__)


class Keeper:
    """Its owner calls step() when one of watched() is readable, and every RETRY_SECONDS while the
    keeper does not follow a holder.
    """

    def __init__(self, directory: Path, held: Descriptors) -> None:
        """Raises OSError."""
        self._directory, self._held = directory, held
        folder = directory / sockets.KEEPERS_FOLDER
        folder.mkdir(exist_ok=True, mode=0o700)
        self._listener = sockets.Listener(folder / f"{os.urandom(8).hex()}.sock")
        self._holder: socket.socket | None = None
        self._unconfirmed: set[str] = set()  # copies that this holder has not sent yet
        self._said: dict[str, Any] = {}
        self._is_released = False
        self.lock = -1  # of the directory, once a holder has handed it over

    @property
    def follows(self) -> bool:
        return self._holder is not None

    @property
    def may_leave(self) -> bool:
        return self._is_released or not (self.follows or self._held)

    def watched(self) -> list[int]:
        return [each.fileno() for each in (self._listener, self._holder) if each is not None]

    def step(self, wish: handover.Wish) -> None:
        """Reads what the holder has sent, tells it `wish`, and answers a holder that starts."""
        self._listen()
        if self.lock >= 0:
            return
        if self._holder is None:
            self._held.drop_stale(self._directory)
            self._connect()
        message = {"is": "wish", "to": wish}
        if self._holder is not None and message != self._said:
            self._said = message
            with contextlib.suppress(OSError):  # The next step reads the end of the connection.
                handover.send(self._holder, message)
        for connection in self._listener.accept_all():
            # The last holder has ended by now, and what it sent last counts.
            self._listen()
            self._held.drop_stale(self._directory)
            with connection, contextlib.suppress(OSError):
                self._held.send_all(connection)

    def close(self) -> None:
        """Leaves the descriptors open."""
        self._listener.close()
        if self._holder is not None:
            self._holder.close()

    def _connect(self) -> None:
        with contextlib.suppress(OSError):
            self._holder = sockets.connect(self._directory / sockets.HOLDER_SOCKET)
        self._unconfirmed, self._said = self._held.uuids(), {}

    def _listen(self) -> None:
        while self._holder is not None and sockets.wait_readable([self._holder.fileno()], 0):
            received = handover.receive(self._holder)
            if received is None:
                self._holder.close()
                self._holder = None
            else:
                self._follow(*received)

    def _follow(self, message: dict[str, Any], descriptor: int) -> None:
        match message["is"]:
            case "held" | "put" | "drop":
                self._held.apply(message, descriptor)
                self._unconfirmed.discard(message["key"])
            case "end":
                for uuid in self._unconfirmed:
                    self._held.drop(uuid)
                _log.info("following the agent", extra={"devices": len(self._held.uuids())})
            case "released":
                self._is_released = True
            case "granted":
                self.lock = descriptor


def collect(directory: Path, held: Descriptors) -> None:
    """Adds the copies of all keepers to `held`. The caller has the directory's lock and is no
    keeper itself. Raises OSError when a keeper does not answer.
    """
    for path in (directory / sockets.KEEPERS_FOLDER).glob("*.sock"):
        connection = sockets.connect(path)
        if connection is None:
            path.unlink(missing_ok=True)  # Its keeper was killed.
            continue
        with connection:
            while (received := handover.receive(connection)) and received[0]["is"] == "held":
                held.apply(*received)


def keep(arguments: Sequence[str]) -> int:
    """Runs a keeper until SIGTERM or SIGINT; returns the exit code."""
    parser = argparse.ArgumentParser(
        prog="curve-agent", description="Keeps an agent's devices alive while it is replaced."
    )
    parser.add_argument("--keep", metavar="DIR", type=Path, required=True, help="of the agent")
    parser.add_argument(
        "--stop-seconds",
        metavar="V",
        type=float,
        default=60,
        help="how long a keeper that is to stop waits for an agent; default: 60",
    )
    given = parser.parse_args(arguments)
    flags = [word.partition("=")[0] for word in arguments if word.startswith("--")]
    if len(set(flags)) < len(flags):  # as curve_py/parsing/arguments.py, which is not loaded here
        parser.error("An option is given several times. Give it once.")
    if not os.path.lexists(
        given.keep
    ):  # as curve_py/parsing/user_files.py, which is not loaded here
        given.keep = Path(os.path.expanduser(given.keep))
    signals, held = Signals(), Descriptors()
    try:
        given.keep.mkdir(parents=True, exist_ok=True, mode=0o700)
        keeper = Keeper(given.keep, held)
    except OSError as error:
        parser.exit(
            1,
            f"curve-agent: The directory {given.keep} cannot be used: {error.strerror}.\n"
            "curve-agent: Give --keep the agent's directory, and run it as the agent's user.\n",
        )
    with contextlib.closing(keeper):
        while not STOP_SIGNALS & set(signals.take()):
            keeper.step("keep")
            seconds = None if keeper.follows else RETRY_SECONDS
            sockets.wait_readable([signals.fileno(), *keeper.watched()], seconds)
        deadline = time.monotonic() + given.stop_seconds
        while True:
            keeper.step("leave")
            if keeper.may_leave:
                return 0
            if time.monotonic() >= deadline or STOP_SIGNALS & set(signals.take()):
                _log.error("no agent has taken the devices", extra={"devices": len(held.uuids())})
                return 1
            sockets.wait_readable([signals.fileno(), *keeper.watched()], RETRY_SECONDS)
