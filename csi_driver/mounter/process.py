"""The helper process: takes commands on a socket, runs each on a thread, answers when it is done.

A request is a pickle of {"id", "command", "arguments"}, where the command is a function. An answer
is its length and a pickle of {"id", "result"} or {"id", "error": {"kind", "message"}}, in the order
in which the commands end. Pickles are safe here because only the parent has the socket.

The process ends when the socket does and what was begun has ended: a mkfs is not left half done
because a driver was replaced. A command that hangs in the kernel keeps its thread, not the others.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import pickle
import socket
import struct
import sys
import threading
from collections.abc import Callable
from typing import Any

# Loaded now, because an upgrade may replace the files before a request names them.
from csi_driver.mounter import checkers, commands, luks, nfs, nvme  # noqa: F401
from csi_driver.mounter.programs import CommandError
from curve_py.base.host_errors import host_error, quoted_host_error
from curve_py.errors import HostError
from curve_py.linux import read_ahead  # noqa: F401
from curve_py.service.structured_log import set_up_logging

_log = logging.getLogger(__name__)
LENGTH = struct.Struct("I")


class _Answers:
    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._lock = threading.Lock()

    def send(self, answer: dict[str, Any]) -> None:
        body = pickle.dumps(answer)
        with self._lock:
            self._connection.sendall(LENGTH.pack(len(body)) + body)


def _work(request: dict[str, Any], answers: _Answers) -> None:
    answer: dict[str, Any] = {"id": request["id"]}
    try:
        answer["result"] = request["command"](**request["arguments"])
    except Exception as error:
        answer["error"] = _failure(request["command"], error)
    with contextlib.suppress(OSError):  # the driver has gone
        answers.send(answer)


def _failure(command: Callable[..., Any], error: Exception) -> dict[str, str]:
    if found := _host_error(error):
        return {"kind": str(found.kind), "message": str(found)}
    if isinstance(error, CommandError):
        return {"kind": error.kind, "message": error.message}
    _log.error("a command failed", exc_info=error, extra={"command": command.__name__})
    return {"kind": "failed", "message": f"{command.__name__}: {error}"}


def _host_error(error: Exception) -> HostError | None:
    cause = error.__context__ if isinstance(error, CommandError) else error
    if isinstance(cause, OSError) and cause.errno == errno.ENOSPC and not cause.filename:
        return None  # a write to a volume's device: the pool is full, not the host
    if isinstance(error, CommandError):
        return quoted_host_error(error.message, cause) if error.kind == "failed" else None
    return host_error(error)


def serve(connection: socket.socket) -> None:
    """Until the other side closes."""
    answers = _Answers(connection)
    with connection.makefile("rb") as requests:
        while requests.peek():
            request = pickle.load(requests)
            try:
                threading.Thread(target=_work, args=(request, answers)).start()
            except RuntimeError as error:  # the host has no thread left
                answers.send({"id": request["id"], "error": _failure(request["command"], error)})


def main() -> int:
    set_up_logging("csi-mounter", "INFO")
    serve(socket.socket(fileno=int(sys.argv[1])))
    return 0


if __name__ == "__main__":
    sys.exit(main())
