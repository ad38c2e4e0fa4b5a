"""curve events [TEXT]."""

from __future__ import annotations

import time
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.base.types import EventKind
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster, Event
from curve_py.parsing.durations import parse_duration


def run(
    text: Annotated[str, typer.Argument(help="List only events that mention this.")] = "",
    kind: Annotated[
        EventKind | None, typer.Option(help="List only this kind.", show_default=False)
    ] = None,
    since: Annotated[
        str,
        typer.Option(metavar="T", help="List only those of the last T, like 2h."),
        ReadAs.DURATION,
    ] = "",
    limit: Annotated[int, typer.Option(min=1, help="List only the latest N.")] = 50,
    start: Annotated[
        bool,
        typer.Option("--start", help="Not needed: a cluster always records events."),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List who changed what, what was refused, and what the cluster decided and why."""
    since_ms = 1000 * (int(time.time()) - parse_duration(since)) if since else 0
    with Cluster.connect(dir) as cluster:
        if start:
            cluster.start_events()
        found = cluster.events(text, kind=kind or "", since_ms=since_ms, limit=limit)
    output = Output(json)
    output.table(
        asdict(found),
        ("time", "action", "subject", "who", "details"),
        [_row(event) for event in reversed(found.events)],
        empty="There are no such events.",
    )
    if found.more:
        output.note("There are older events; a larger --limit shows them.")


def _row(event: Event) -> tuple[str, ...]:
    who = f"{event.actor} at {event.address}" if event.address else event.actor or "the cluster"
    return (
        time_text(event.at_ms),
        f"{event.action} (refused)" if event.kind == EventKind.REFUSAL else event.action,
        event.subject or "-",
        f"key {event.key}: {who}" if event.key else who,
        ": ".join(filter(None, (event.detail, event.reason))) or "-",
    )
