"""Holds the socket of a vhost-user export that does not serve, and makes its guest's start fail.

A starting QEMU waits without limit for a socket that does not listen, and libvirt waits for that
QEMU. It gives up after four connections that are closed. A running QEMU may never reconnect after
one such connection, so it must find a socket that does not listen.

Invariant (R22): no connection is closed while a running guest may be waiting for a volume that can
come back. A socket's modification time tells the next process: it lies in this boot only if a guest
may have used the socket. Any thread; may block.
"""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import threading
import time
from pathlib import Path

from curve_py.local.exports.export_socket import binding

_log = logging.getLogger(__name__)


class StandIn:
    def __init__(self, path: str, owner: str, refusal_file: Path) -> None:
        """Binds the socket without listening. Raises CurveError or OSError, as the server would."""
        self.guest_may_wait = _may_have_guest(Path(path))
        self._socket: socket.socket | None = bind_marked(path, owner, self.guest_may_wait)
        self._path, self._refusal_file = path, refusal_file
        self._closer: threading.Thread | None = None
        self._cause = ""
        self._lock = threading.Lock()
        refusal_file.unlink(missing_ok=True)

    def refuse(self, cause: str, *, is_final: bool = False) -> bool:
        """Closes each connection from now on, unless that could harm a running guest. Returns
        whether it does. `is_final` means that the volume never comes back.
        """
        with self._lock:
            if self._socket is None or (self.guest_may_wait and not is_final):
                return False
            if self._closer is None:
                self._socket.listen()
                self._closer = threading.Thread(target=_close_all, args=[self._socket], daemon=True)
                self._closer.start()
            if cause != self._cause:
                self._cause = cause
                _log.error("the export refuses its guest", extra={"error": cause})
                self._refusal_file.write_text(cause)
                notify_systemd(f"Refuses its guest. {cause}")
            return True

    def close(self) -> None:
        """Leaves the socket's file to the server."""
        with self._lock:
            own, self._socket = self._socket, None
        if own is not None:
            own.shutdown(socket.SHUT_RDWR)  # ends the accept
            if self._closer is not None:
                self._closer.join()
            own.close()
            self._refusal_file.unlink(missing_ok=True)


def bind_marked(path: str, owner: str, guest_may_wait: bool) -> socket.socket:
    """Raises CurveError, OSError."""
    with contextlib.ExitStack() as stack:
        bound = stack.enter_context(socket.socket(socket.AF_UNIX))
        with binding(path, owner):
            bound.bind(path)
            if not guest_may_wait:
                os.utime(path, (0, 0), follow_symlinks=False)
        stack.pop_all()
    return bound


def notify_systemd(status: str) -> None:
    """Lets the boot go on to libvirt (sd_notify(3)), if this process is that of a unit."""
    address = os.environ.get("NOTIFY_SOCKET")
    if address and os.environ.get("SYSTEMD_EXEC_PID") == str(os.getpid()):
        message = f"READY=1\nSTATUS={' '.join(status.split())}".encode()
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.sendto(message, "\0" + address[1:] if address[0] == "@" else address)


def _may_have_guest(path: Path) -> bool:
    booted_at = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        return path.lstat().st_mtime > booted_at
    return False


def _close_all(listener: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while True:
            listener.accept()[0].close()
