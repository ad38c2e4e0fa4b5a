"""The options and texts that the verbs about mirrors share."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster, MirrorInfo
from curve_py.parsing.durations import format_duration
from curve_py.proto import mirror_pb2
from curve_py.records.mirrors import OnMirror

MirrorArgument = Annotated[
    str, typer.Argument(metavar="NAME", show_default=False), Completes.MIRROR
]
KeyOption = Annotated[
    Path | None,
    typer.Option(
        "--key-file",
        metavar="FILE",
        help="Encrypt with this private age key. Both clusters need it.",
        show_default=False,
    ),
]
RateOption = Annotated[
    str | None,
    typer.Option(metavar="S", help="Rate limit, like 50MiB/s; 0: none.", show_default=False),
    ReadAs.RATE,
]


def data_text(at_ms: int) -> str:
    """Like "2026-03-01 12:00:00, 1m5s ago"."""
    seconds = round(time.time() - at_ms / 1000)
    age = f"{format_duration(seconds)} ago" if seconds >= 0 else "which is ahead of this clock"
    return f"{time_text(at_ms)}, {age}" if at_ms else "none yet"


def lag_text(mirror: MirrorInfo) -> str:
    return format_duration(math.ceil(mirror.lag_seconds)) if mirror.lag_known else "-"


def trouble_lines(mirror: MirrorInfo) -> list[str]:
    return [f"{mirror.problem} {mirror.remedy}".strip()] if mirror.problem else []


def former_lines(mirror: MirrorInfo) -> list[str]:
    return [f"No longer in the mirror: {', '.join(mirror.former)}."] if mirror.former else []


def report(output: Output, mirror: MirrorInfo, *sentences: str, **more: object) -> None:
    output.result({"mirror": asdict(mirror), **more}, *sentences)


@contextlib.contextmanager
def following(output: Output) -> Iterator[OnMirror]:
    """Shows a bar, and says once why the mirror waits."""
    told = {""}
    with output.progress(of_bytes=True) as show:

        def update(mirror: MirrorInfo) -> None:
            if mirror.size_bytes:
                show(mirror.name, mirror.done_bytes, mirror.size_bytes)
            if mirror.problem not in told and mirror.state not in ("split", "stopped"):
                told.add(mirror.problem)
                output.note(mirror.problem)

        yield update


def settings_of(cluster: Cluster, name: str) -> object:
    """All that `enable` and `follow` set, except credentials. None: there is no such mirror."""
    request = mirror_pb2.MirrorRequest(name=name)
    found = repeat.look_up(lambda: cluster.client.call("GetMirror", request))
    if found is None:
        return None
    members = {each.name for each in found.members} if found.role == "primary" else None
    return found.target, found.every_seconds if members else 0, found.pool, members
