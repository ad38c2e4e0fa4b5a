"""Keeps a forked child away from the gRPC state of its parent.

By default, gRPC starts its threads again in each forked child. They inherit locks from threads that
the child does not have, and now and then abort a child that never uses gRPC (grpc/grpc#41759).
Importing `curve_py` turns that off, unless the environment says otherwise. A call in such a child
would then never return, so the child may not connect. Any thread.
"""

from __future__ import annotations

import os

from curve_py.errors import ClosedError

_CHILDREN_CAN_CONNECT = os.environ.get("GRPC_ENABLE_FORK_SUPPORT") not in ("0", "false")
_connecting_pid = 0  # of the first process in this line of forks that has connected


def check_not_forked(pid: int) -> None:
    """Raises ClosedError if what `pid` made is used by a child that it forked."""
    if pid != os.getpid():
        raise ClosedError(
            f"Process {pid} has connected and then forked this one, which lacks its connections "
            "and threads.",
            "Start processes by `spawn` or `forkserver` (multiprocessing.set_start_method), and "
            "connect in each.",
        )


def before_connecting() -> None:
    """Precedes each new gRPC channel. Raises ClosedError."""
    global _connecting_pid
    _connecting_pid = _connecting_pid or os.getpid()
    if not _CHILDREN_CAN_CONNECT:
        check_not_forked(_connecting_pid)
