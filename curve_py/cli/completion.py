"""Completes the names of a cluster's objects when the user presses Tab.

Invariant: a completion prints no error, and waits at most WAIT_SECONDS for the cluster. It runs in
a process of its own, which Typer's scripts for the shells start.
"""

from __future__ import annotations

import contextlib
import datetime
import io
import os
import queue
import re
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from functools import partial
from typing import Any, NoReturn

WAIT_SECONDS = 1.5


class Completes(Enum):
    """Marks a parameter that names an existing object. A value is a kind of the RPC ListNames."""

    VOLUME = "volume"
    SNAPSHOT = "snapshot"
    TRASH = "trash"
    SHARE = "share"
    EXPORT = "export"
    POOL = "pool"
    PROJECT = "project"
    MIRROR = "mirror"
    POLICY = "policy"
    REPOSITORY = "repository"
    TASK = "task"
    KEY = "key"
    HOST = "host"
    NODE = "node"
    GATEWAY = "gateway"
    CHUNKSERVER = "chunkserver"
    METASERVER = "metaserver"
    FEATURE = "feature"
    # These two are derived from the names of volumes and snapshots.
    VOLUME_OR_SNAPSHOT = "volume or snapshot"
    NEW_SNAPSHOT = "new snapshot"


# The scripts quote nothing, and the name of a host may have any character.
_PLAIN_WORD = re.compile(r"[\w.@:/%+-]+")
_BASH_BREAKS = re.compile(r"[@:=]+")


def add_to(parameters: Sequence[Any], kinds: Mapping[str, Completes]) -> None:
    """Gives Typer's parameters their completers. `kinds` is keyed by a parameter's name."""
    for parameter in parameters:
        if parameter.name in kinds:
            parameter._custom_shell_complete = partial(_names, kinds[parameter.name])


def answer_shell(instruction: str, run_typer: Callable[[], object]) -> NoReturn:
    """Prints the completions, and exits without waiting for the metaservers that are silent."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())
    printed, code = io.StringIO(), 1
    try:
        kept = _join_bash_words() if instruction == "complete_bash" else ""
        with contextlib.redirect_stdout(printed):
            run_typer()
    except SystemExit as end:
        code = int(bool(end.code))
        lines = printed.getvalue().splitlines()
        print("\n".join(line.removeprefix(kept) for line in lines), flush=True)
    finally:
        os._exit(code)


def _join_bash_words() -> str:
    """Bash splits a word at @, : and =, and replaces only its last part. This joins the parts for
    Typer, and returns the beginning of the value that Bash keeps.
    """
    parts = os.environ["COMP_WORDS"].split("\n")[: int(os.environ["COMP_CWORD"]) + 1]
    words, kept, follows_break = [], "", False
    for part in parts:
        is_break = bool(_BASH_BREAKS.fullmatch(part))
        if not (is_break or (follows_break and part)):
            words.append(kept := "")
        words[-1] += part
        if follows_break := is_break:
            kept = words[-1].removesuffix("@")  # Bash counts this one as part of what follows
    os.environ.update(COMP_WORDS="\n".join(words), COMP_CWORD=str(len(words) - 1))
    return re.sub(r"^--[\w-]+=", "", kept)


def _names(kind: Completes, context: Any, _parameter: Any, prefix: str) -> list[str]:
    if kind is Completes.NEW_SNAPSHOT:
        names = [f"{name}@" for name in _ask(context.params, Completes.VOLUME, prefix)]
        # After a single choice, the shell would end the word.
        return [*names, f"{names[0]}{datetime.date.today()}"] if len(names) == 1 else names
    if kind is Completes.VOLUME_OR_SNAPSHOT:
        kind = Completes.SNAPSHOT if "@" in prefix else Completes.VOLUME
    is_path = kind is Completes.REPOSITORY and "/" in prefix
    return [] if is_path else _ask(context.params, kind, prefix)


def _ask(given: Mapping[str, Any], kind: Completes, prefix: str) -> list[str]:
    """Asks all metaservers at once, so that a dead one costs no time."""
    from curve_py.client.discovery.resolve import resolve  # too slow for a --help
    from curve_py.errors import CurveError, NotLeaderError
    from curve_py.proto.names_pb2 import ListNamesRequest
    from curve_py.service.meta_client import MetaClient

    def typed(value: object) -> str:
        return os.path.expandvars(str(value or ""))

    def ask(address: str, is_hint: bool = False) -> None:
        try:
            request = ListNamesRequest(kind=kind.value, prefix=prefix)
            answers.put(list(client.ask(address, "ListNames", request, WAIT_SECONDS).names))
        except CurveError as error:
            leader = error.leader_address if isinstance(error, NotLeaderError) else ""
            if leader and leader not in addresses and not is_hint:
                ask(leader, is_hint=True)
            else:
                answers.put(None)

    directory = typed(given.get("dir"))
    listed = typed(",".join(given.get("metaservers") or ()))
    secret = typed(given.get("secret"))
    answers: queue.Queue[list[str] | None] = queue.Queue()
    with contextlib.suppress(CurveError, OSError, queue.Empty):
        client = MetaClient(*resolve(directory or None, listed or None, secret or None))
        addresses, deadline = list(client.metaservers), time.monotonic() + WAIT_SECONDS
        for address in addresses:
            threading.Thread(target=ask, args=(address,), daemon=True).start()
        for _ in addresses:
            if (names := answers.get(timeout=max(0, deadline - time.monotonic()))) is not None:
                return list(filter(_PLAIN_WORD.fullmatch, names))
    return []
