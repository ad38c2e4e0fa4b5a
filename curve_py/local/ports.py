"""Free loopback ports for a new cluster. They are written down and kept over restarts, so they come
from below the range that the kernel gives to outgoing connections.

A port that is free now may still belong to another cluster, whose service is stopped or does not
listen yet. All processes of one user therefore take ports in rising order, and keep their position
in a shared file. A port is offered again only after all the others were. May block.
"""

from __future__ import annotations

import contextlib
import fcntl
import io
import os
import random
import socket
import tempfile
from collections.abc import Container, Iterator
from pathlib import Path
from typing import IO

from curve_py.base.types import SHARE_PORTS
from curve_py.errors import UnavailableError

LOOPBACK = "127.0.0.1"
_FIRST_PORT = 10_000


def free_addresses(count: int, taken: Container[str] = ()) -> list[str]:
    """That many different HOST:PORT, free now and not `taken` by what does not listen yet. Raises
    UnavailableError.
    """
    ports = [n for n in range(_FIRST_PORT, _first_ephemeral_port()) if n not in SHARE_PORTS]
    found: list[str] = []
    with _locked_position() as position:
        text = position.read(5)
        start = int(text) if text.isdigit() else random.SystemRandom().getrandbits(16)
        for index in range(start, start + len(ports)):
            if len(found) == count:
                break
            port = ports[index % len(ports)]
            if f"{LOOPBACK}:{port}" not in taken and is_free(port):
                found.append(f"{LOOPBACK}:{port}")
                position.seek(0)
                position.write(b"%05d" % ((index + 1) % len(ports)))
    if len(found) < count:
        raise UnavailableError(f"There are no {count} free ports on {LOOPBACK}.")
    return found


@contextlib.contextmanager
def _locked_position() -> Iterator[IO[bytes]]:
    """The user's position file, or an empty one if that name is not a file of the user."""
    folder = os.environ.get("XDG_RUNTIME_DIR") or tempfile.gettempdir()
    flags = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
    with contextlib.ExitStack() as stack:
        position: IO[bytes] = io.BytesIO()
        with contextlib.suppress(OSError):
            descriptor = os.open(f"{folder}/curve-next-port-{os.geteuid()}", flags, 0o600)
            file = stack.enter_context(open(descriptor, "r+b"))
            status = os.fstat(descriptor)
            if status.st_uid == os.geteuid() and status.st_nlink == 1:
                fcntl.flock(descriptor, fcntl.LOCK_EX)
                position = file
        yield position


def is_free(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind((LOOPBACK, port))
        except OSError:
            return False
    return True


def _first_ephemeral_port() -> int:
    try:
        return int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0])
    except (OSError, ValueError, IndexError):
        return 32_768
