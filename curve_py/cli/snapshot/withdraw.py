"""curve snapshot withdraw VOLUME@NAME [--from PROJECT]..."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotArgument, receivers_text, snapshot_fields
from curve_py.client import Cluster


def run(
    name: SnapshotArgument,
    projects: Annotated[
        list[str] | None,
        typer.Option("--from", metavar="PROJECT", help="End only this project's. Repeatable."),
        Completes.PROJECT,
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End the offers of a snapshot. Its clones keep their data."""
    with Cluster.connect(dir) as cluster:
        snapshot = cluster.snapshots().withdraw(name, projects or None)
    Output(json).result(
        {"snapshot": snapshot_fields(snapshot)},
        f"Snapshot '{snapshot.name}' is offered to {receivers_text(snapshot) or 'no project'}.",
    )
