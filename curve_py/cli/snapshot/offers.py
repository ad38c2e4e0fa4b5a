"""curve snapshot offers [--to PROJECT]."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size


def run(
    to: Annotated[
        str,
        typer.Option(metavar="PROJECT", help="List only what this project may clone."),
        Completes.PROJECT,
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the snapshots that are offered to the project of your key, or else to any project."""
    with Cluster.connect(dir) as cluster:
        found = cluster.snapshots().offers(to)
    Output(json).table(
        {"offers": [asdict(each) for each in found]},
        ("name", "taken", "#size", "pool"),
        ((e.name, time_text(e.created_at_ms), format_size(e.size_bytes), e.pool) for e in found),
        empty="No snapshot is offered.",
    )
