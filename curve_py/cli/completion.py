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
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, NoReturn

WAIT_SECONDS = 1.5

# A kind is that of ListNames, or one of these.
_READABLE, _NEW_SNAPSHOT = "volume or snapshot", "new snapshot"
# The first argument of a verb names an object of its noun, unless the verb creates it.
_NOUNS = {"volume", "snapshot", "trash", "share", "pool", "mirror", "policy", "repository", "task"}
_NOUNS |= {"key", "host", "chunkserver", "metaserver", "feature"}
_ANYWHERE = {
    "volume": "volume",
    "volumes": "volume",
    "snapshot": "snapshot",
    "chunkservers": "chunkserver",
    "--volume": "volume",
    "--base": "snapshot",
    "--pool": "pool",
    "--policy": "policy",
    "--gateway": "gateway",
    "--node": "node",
    "--host": "host",
    "--store": "chunkserver",
    "--key": "key",
    "--replace-metaserver": "metaserver",
    **dict.fromkeys(("--to", "--from", "--backup-to"), "repository"),
}
EXCEPTIONS = {
    **{f"volume {v} name": _READABLE for v in ("show", "attach", "detach", "export", "unexport")},
    **{f"gateway {v} volume": "export" for v in ("allow", "disallow", "move", "unexport", "show")},
    "volume clone source": _READABLE,
    "snapshot create names": _NEW_SNAPSHOT,
    "gateway remove names": "gateway",
    "host remove name": "node",
    "metaserver recover --keep": "metaserver",
    "copyset recover --keep": "chunkserver",
    "volume import name": "",
    "mirror follow name": "",
    "metaserver add address": "",
    "host move addresses": "",
    "chunkserver maintenance switch": "",
}
# The scripts quote nothing, and the name of a host may have any character.
_PLAIN_WORD = re.compile(r"[\w.@:/%+-]+")
_BASH_BREAKS = re.compile(r"[@:=]+")


def kinds_of(noun: str, command: Any) -> dict[Any, str]:
    """The kind of name that each parameter of the verb takes; empty if it takes none."""
    kinds: dict[Any, str] = {}
    for parameter in command.params:
        is_argument = parameter.param_type_name == "argument"
        word = parameter.name if is_argument else parameter.opts[0]
        is_object = is_argument and not kinds and noun in _NOUNS and command.name != "create"
        usual = _ANYWHERE.get(word, noun if is_object else "")
        kinds[parameter] = EXCEPTIONS.get(f"{noun} {command.name} {word}", usual)
    return kinds


def add_to(noun: str, command: Any) -> None:
    for parameter, kind in kinds_of(noun, command).items():
        if kind:
            parameter._custom_shell_complete = partial(_names, kind)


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


def _names(kind: str, context: Any, _parameter: Any, prefix: str) -> list[str]:
    if kind == _NEW_SNAPSHOT:
        names = [f"{name}@" for name in _ask(context.params, "volume", prefix)]
        # After a single choice, the shell would end the word.
        return [*names, f"{names[0]}{datetime.date.today()}"] if len(names) == 1 else names
    if kind == _READABLE:
        kind = "snapshot" if "@" in prefix else "volume"
    is_path = kind == "repository" and "/" in prefix
    return [] if is_path else _ask(context.params, kind, prefix)


def _ask(given: Mapping[str, Any], kind: str, prefix: str) -> list[str]:
    """Asks all metaservers at once, so that a dead one costs no time."""
    from curve_py.client.discovery.resolve import resolve  # too slow for a --help
    from curve_py.errors import CurveError, NotLeaderError
    from curve_py.proto.names_pb2 import ListNamesRequest
    from curve_py.service.meta_client import MetaClient

    def typed(value: object) -> str:
        return os.path.expandvars(str(value or ""))

    def ask(address: str, is_hint: bool = False) -> None:
        try:
            request = ListNamesRequest(kind=kind, prefix=prefix)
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
