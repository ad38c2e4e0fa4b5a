"""curve snapshot offer VOLUME@NAME --to PROJECT... | --to-all."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.types import ALL_PROJECTS, ENCRYPTED_LABEL
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotArgument, receivers_text, snapshot_fields
from curve_py.client import Cluster
from curve_py.errors import InvalidError


def run(
    name: SnapshotArgument,
    to: Annotated[
        list[str] | None,
        typer.Option(metavar="PROJECT", help="Add this project. Repeatable."),
        Completes.PROJECT,
    ] = None,
    to_all: Annotated[
        bool, typer.Option("--to-all", help="Offer it to all projects, also later ones.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Let other projects clone a snapshot, and do nothing else with it.

    A schedule does not delete a snapshot while it is offered. An offer to a project that does not
    exist yet has no effect, and a limited key is not told so.
    """
    if bool(to) == to_all:
        raise InvalidError("An offer needs either --to or --to-all.", "Give one of them.")
    with Cluster.connect(dir) as cluster:
        snapshot = cluster.snapshots().offer(name, to or ALL_PROJECTS)
    output = Output(json)
    output.result(
        {"snapshot": snapshot_fields(snapshot)},
        f"Snapshot '{snapshot.name}' is offered to {receivers_text(snapshot)}.",
    )
    if ENCRYPTED_LABEL in snapshot.labels.items():
        output.note("It is encrypted. Its clones need its passphrase, and share its master key.")
