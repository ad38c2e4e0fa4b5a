"""Who makes a call, so that events can say it.

A client names its user, host and program with every call. The server cannot verify that name, and
adds the address that it sees. The caller is a context variable, so it follows a handler into the
tasks that the handler starts. Any thread.
"""

from __future__ import annotations

import functools
import os
import pwd
import socket
import sys
from contextvars import ContextVar
from dataclasses import dataclass

KEY_ACTOR = "curve-actor-bin"
ACTOR_BYTES_MAX = 200
UNSIGNED = "(unsigned)"  # in place of a key, because an empty name would stand for the secret


@dataclass(frozen=True, slots=True)
class Caller:
    actor: str
    address: str
    key: str = ""  # that has signed the call; empty for the cluster's secret
    tls: bool = False  # whether the call came over TLS


# Of the call that this task serves; None in a task that the server runs for itself.
caller: ContextVar[Caller | None] = ContextVar("caller", default=None)
# The REST API sets this, so that the calls which it makes name its user.
acting_for: ContextVar[str] = ContextVar("acting_for", default="")


@functools.cache
def own_user() -> str:
    """Like "ada@db-1"."""
    try:
        user = os.environ.get("SUDO_USER") or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:  # a container may run with an id that has no name
        user = str(os.getuid())
    return f"{user}@{socket.gethostname()}"


def actor_metadata() -> tuple[str, bytes]:
    program = os.path.basename(sys.argv[0])
    is_named = program and not program.startswith(("-", "__"))
    actor = acting_for.get() or f"{own_user()} ({program if is_named else 'python'})"
    return KEY_ACTOR, actor.encode(errors="replace")[:ACTOR_BYTES_MAX]


def actor_of(sent: bytes) -> str:
    return sent[:ACTOR_BYTES_MAX].decode(errors="replace") or "unnamed"
