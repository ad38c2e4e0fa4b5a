"""curve gateway unexport VOLUME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.gateway.fields import (
    VolumeArgument,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster


@verb(repeatable=True)
def run(
    volume: Annotated[VolumeArgument, Completes.EXPORT, repeat.VOLUME_OR_SNAPSHOT],
    force: Annotated[
        bool, typer.Option("--force", help="End it even while hosts are connected.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End the export of a volume on gateways. The data stays."""
    gone = {"unexported": volume, "was_exported": False}
    with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), gone):
        was_exported = cluster.gateways().unexport(volume, force=force)
        Output(json).result(
            {"unexported": volume, "was_exported": was_exported, "changed": was_exported},
            f"Volume '{volume}' is {'no longer' if was_exported else 'not'} exported on gateways.",
        )
