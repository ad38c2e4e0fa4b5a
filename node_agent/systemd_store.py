"""systemd's descriptor store, which keeps FUSE devices alive while the agent's unit restarts.

systemd keeps the descriptors across a restart, also after a crash, and closes them when the unit
stops (sd_notify(3), sd_listen_fds(3)). Only the standard library. Thread: the holder's.
"""

from __future__ import annotations

import logging
import os
import socket
from collections.abc import Iterator

ENV_IS_KEPT = "CURVE_AGENT_HOLDER_SYSTEMD"  # tells the worker that there is a store
_FIRST_DESCRIPTOR = 3
_log = logging.getLogger(__name__)


class SystemdStore:
    """A descriptor's name is UUID_TIME: the volume, and `attached_at_ms` of its device."""

    def __init__(self, address: str) -> None:
        self._address = "\0" + address[1:] if address.startswith("@") else address
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)

    @classmethod
    def of_unit(cls) -> SystemdStore | None:
        """None unless this is the main process of a unit that declares the store. The variables are
        removed, because they are meant for this process alone.
        """
        address = os.environ.pop("NOTIFY_SOCKET", "")
        if not address or os.environ.get("SYSTEMD_EXEC_PID") != str(os.getpid()):
            return None
        os.environ[ENV_IS_KEPT] = "1"
        return cls(address)

    def inherited(self) -> Iterator[tuple[str, int, int]]:
        """The UUID, the time and the descriptor of each device of the previous holder."""
        pid, names = os.environ.pop("LISTEN_PID", ""), os.environ.pop("LISTEN_FDNAMES", "")
        os.environ.pop("LISTEN_FDS", None)
        if pid != str(os.getpid()):
            return
        for descriptor, name in enumerate(names.split(":"), _FIRST_DESCRIPTOR):
            os.set_inheritable(descriptor, False)
            uuid, _, time = name.partition("_")
            if time.isdecimal():
                yield uuid, int(time), descriptor

    def put(self, uuid: str, attached_at_ms: int, descriptor: int) -> None:
        # /dev/fuse reports an error until it is mounted, for which systemd would drop it.
        self._send(f"FDSTORE=1\nFDPOLL=0\nFDNAME={uuid}_{attached_at_ms}", descriptor)

    def drop(self, uuid: str, attached_at_ms: int) -> None:
        self._send(f"FDSTOREREMOVE=1\nFDNAME={uuid}_{attached_at_ms}")

    def _send(self, text: str, *descriptors: int) -> None:
        try:
            self._socket.connect(self._address)  # a systemd that was executed again has a new one
            if descriptors:
                socket.send_fds(self._socket, [text.encode()], descriptors)
            else:
                self._socket.send(text.encode())
        except OSError as error:
            _log.error("a device may not survive a restart of the unit", extra={"why": str(error)})
