"""How descriptors outlive the agent's processes: what worker, holder and keepers say to each other.

The sockets are SOCK_SEQPACKET; a message is one JSON object, with at most one descriptor. What was
sent is the kernel's to deliver: a worker that is killed right after a put has put it. Programs of
different versions talk to each other, so unknown messages and fields are ignored.

    worker to holder    claim (a Claim), put (key, descriptor), drop (key), get, serving,
                        stopping (it has begun to take its devices away)
    holder to worker    after claim: granted (the directory's lock), refused, or alone (take the
                        lock yourself); after get: all
    holder to follower  all; each put and drop; released (it may exit); granted (it is in charge)
    follower to holder  wish (a Wish), whenever that changes
    keeper to holder    all, when a holder that starts connects to the keeper's own socket

"All" is held (key, descriptor) for each device, then end. Only the standard library. Blocking.
"""

from __future__ import annotations

import array
import contextlib
import fcntl
import json
import os
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

if TYPE_CHECKING:
    import asyncio

ENV_DESCRIPTOR = "CURVE_AGENT_HOLDER"
ENV_CLAIMS = "CURVE_AGENT_HOLDER_CLAIMS"  # set by a holder that answers claims
CRASH_RECORD = "crashes.json"  # in the agent's directory (curve_py/service/crashes.py)
ENV_EXCUSES = "AGENT_HOLDER_EXCUSES"  # the holder deletes that file when it kills a worker
WORKER_MODULE = "node_agent.worker"
LOCK_FILE = "lock"
CANNOT_RESEND = (
    "Linux before 6.9 cannot move FUSE devices to another agent. Drain the node: this agent takes "
    "over when the running one has no such device left."
)
_MESSAGE_BYTES_MAX = 32768  # a claim has a path in it

# What a follower wants: only to keep copies, to serve once the holder stops, to serve now, to exit.
Wish = Literal["keep", "serve", "take over", "leave"]


class Claim(NamedTuple):
    """A worker that is ready to serve asks for its directory. The holder reads no settings."""

    directory: str
    instance: str  # the setting take_over_as
    stop_seconds: float
    resends: bool  # the kernel sends a new worker the FUSE requests that the last one left open

    @classmethod
    def from_message(cls, message: dict[str, Any]) -> Claim:
        return cls(*(message[field] for field in cls._fields))


def try_lock(directory: Path) -> int:
    """A descriptor that holds the directory's lock; -1 when it is taken. Raises OSError."""
    descriptor = os.open(directory / LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        return -1
    return descriptor


@contextlib.contextmanager
def kill_lock(directory: Path | None, operation: int) -> Iterator[None]:
    """A worker holds this lock shared while it must not die, and the holder takes it exclusively to
    kill the worker. Both go on without it if its file cannot be opened.
    """
    with contextlib.ExitStack() as opened:
        if directory is not None:
            with contextlib.suppress(OSError):
                fcntl.flock(opened.enter_context(open(directory / "kill.lock", "ab")), operation)
        yield


def send(connection: socket.socket, message: dict[str, Any], descriptor: int = -1) -> None:
    """Raises OSError when the other side is gone."""
    data = json.dumps(message).encode()
    rights = []
    if descriptor >= 0:
        packed = array.array("i", [descriptor])
        rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, packed.tobytes())]
    connection.sendmsg([data], rights)


def receive(connection: socket.socket) -> tuple[dict[str, Any], int] | None:
    """A message and its descriptor (-1: none); None at the end. Raises OSError."""
    room = socket.CMSG_SPACE(array.array("i").itemsize)
    try:
        data, rights, _, _ = connection.recvmsg(_MESSAGE_BYTES_MAX, room, socket.MSG_CMSG_CLOEXEC)
    except ConnectionResetError:
        # The peer exited with messages unread. The kernel says so once, ahead of the peer's own.
        return receive(connection)
    descriptor = -1
    for level, kind, content in rights:
        if (level, kind) == (socket.SOL_SOCKET, socket.SCM_RIGHTS):
            descriptor = array.array("i", content[:4])[0]
    if not data:
        return None
    message: dict[str, Any] = json.loads(data)
    return message, descriptor


class Holder:
    """The worker's side. Without a holder (a worker that was started by itself) nothing is kept."""

    def __init__(self, connection: socket.socket | None) -> None:
        self._connection = connection
        self._is_lost = False
        self._directory: Path | None = None

    @classmethod
    def inherited(cls) -> Holder:
        """The one that started this process."""
        text = os.environ.pop(ENV_DESCRIPTOR, "")
        return cls(socket.socket(fileno=int(text)) if text else None)

    @property
    def is_there(self) -> bool:
        return self._connection is not None and not self._is_lost

    def claim(self, claim: Claim) -> int:
        """The directory's lock; -1 when another agent has it. Waits while the holder stands by.
        Raises OSError.
        """
        self._directory = Path(claim.directory)
        if self._connection is None or not os.environ.pop(ENV_CLAIMS, ""):
            return try_lock(self._directory)
        send(self._connection, {"is": "claim", **claim._asdict()})
        answer = receive(self._connection)
        if answer is None:
            return -1
        return try_lock(self._directory) if answer[0]["is"] == "alone" else answer[1]

    def held(self) -> dict[str, int]:
        """What earlier workers have put, by key; the descriptors are the caller's."""
        found: dict[str, int] = {}
        if self._connection is None:
            return found
        send(self._connection, {"is": "get"})
        while answer := receive(self._connection):
            message, descriptor = answer
            if message["is"] == "end":
                break
            found[message["key"]] = descriptor
        return found

    def put(self, key: str, descriptor: int, attached_at_ms: int) -> None:
        self._say({"is": "put", "key": key, "attached_at_ms": attached_at_ms}, descriptor)

    def drop(self, key: str) -> None:
        self._say({"is": "drop", "key": key})

    def kill_deferred(self) -> contextlib.AbstractContextManager[None]:
        """Within it the holder does not kill this worker, for a reload or for a successor."""
        return kill_lock(self._directory, fcntl.LOCK_SH)

    def serving(self) -> None:
        self._say({"is": "serving"})

    def stopping(self) -> None:
        self._say({"is": "stopping"})

    def watch(self, loop: asyncio.AbstractEventLoop, lost: Callable[[], None]) -> None:
        """After held(): `lost` is called when the holder has ended."""
        connection = self._connection
        if connection is None:
            return

        def listen() -> None:
            with contextlib.suppress(OSError):
                if receive(connection) is not None:
                    return  # it says nothing unasked
            loop.remove_reader(connection.fileno())
            self._is_lost = True
            lost()

        loop.add_reader(connection.fileno(), listen)

    def _say(self, message: dict[str, Any], descriptor: int = -1) -> None:
        if self._connection is None or self._is_lost:
            return
        try:
            send(self._connection, message, descriptor)
        except OSError:  # this worker goes on, and cannot be replaced any more
            self._is_lost = True
