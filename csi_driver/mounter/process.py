"""The helper process: takes commands on a socket, runs each on a thread, answers when it is done.

A request is one line of JSON, {"id", "command", "arguments"}; an answer {"id", "result"} or {"id",
"error": {"kind", "message"}}, in the order in which they end. It ends when the socket does and what
was begun has ended: a mkfs is not left half done because a driver was replaced. A command that
hangs in the kernel keeps its thread, not the others.
"""

from __future__ import annotations

import contextlib
import errno
import json
import logging
import socket
import sys
import threading
from typing import Any

from csi_driver.mounter.commands import COMMANDS
from csi_driver.mounter.programs import CommandError
from curve_py.errors import HostError
from curve_py.host_errors import host_error, quoted_host_error
from curve_py.service.structured_log import set_up_logging

_log = logging.getLogger(__name__)


class _Answers:
    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._lock = threading.Lock()

    def send(self, answer: dict[str, Any]) -> None:
        line = json.dumps(answer).encode() + b"\n"
        with self._lock:
            self._connection.sendall(line)


def _work(request: dict[str, Any], answers: _Answers) -> None:
    answer: dict[str, Any] = {"id": request["id"]}
    try:
        answer["result"] = COMMANDS[request["command"]](**request["arguments"])
    except Exception as error:
        answer["error"] = _failure(request["command"], error)
    with contextlib.suppress(OSError):  # the driver has gone
        answers.send(answer)


def _failure(command: str, error: Exception) -> dict[str, str]:
    if found := _host_error(error):
        return {"kind": str(found.kind), "message": str(found)}
    if isinstance(error, CommandError):
        return {"kind": error.kind, "message": error.message}
    _log.error("a command failed", exc_info=error, extra={"command": command})
    return {"kind": "failed", "message": f"{command}: {error}"}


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
        for line in requests:
            request = json.loads(line)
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
