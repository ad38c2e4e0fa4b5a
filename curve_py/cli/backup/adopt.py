"""curve backup adopt [VOLUME]."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.backup.options import order_lines
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    volume: Annotated[
        str, typer.Argument(help="Adopt the backups of this volume."), Completes.VOLUME
    ] = "",
    key: Annotated[
        str,
        typer.Option("--key", metavar="NAME", help="Adopt all backups of this revoked key."),
        Completes.KEY,
    ] = "",
    metadata: Annotated[
        bool, typer.Option("--metadata", help="Adopt the schedule of the metadata.")
    ] = False,
    unowned: Annotated[
        bool, typer.Option("--unowned", help="Adopt all backups without a recorded owner.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take over and resume the schedules and unfinished backups of a revoked key.

    They keep their repository, credentials and encryption, so check those first.
    """
    with Cluster.connect(dir) as cluster:
        adopted = cluster.backups().adopt(volume, key=key, metadata=metadata, unowned=unowned)
    Output(json).result(
        {"adopted": asdict(adopted)}, "These backups are yours now:", *order_lines(adopted)
    )
