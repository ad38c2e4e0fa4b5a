"""curve metaserver recover: chooses between two histories of the metadata."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.copyset.recover import UNFINISHED_EXIT
from curve_py.cli.metaserver.fields import id_of
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    keep: Annotated[
        str,
        typer.Option(
            metavar="ID", help="Keep the history of this metaserver, not that of the majority."
        ),
        Completes.METASERVER,
    ] = "",
    accept_loss: Annotated[
        bool, typer.Option("--accept-loss", help="Give up the changes of the other history.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show the two histories of metaservers that contradict each other, or keep one of them.

    It needs no quorum. The exit code is 3 if two histories remain.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        kept = keep and id_of(ClusterDirectory(dir).load(), keep)
        choice = cluster.membership().recover(keep=kept, accept_loss=accept_loss)
    if not choice.discarded:
        output.result(asdict(choice), "No metaserver is contradicted.")
        return
    output.result(
        asdict(choice),
        f"The history to keep is that of {', '.join(choice.kept)}.",
        f"The history to give up is that of {', '.join(choice.discarded)}. Volumes and snapshots "
        f"that only it knows: {', '.join(choice.volumes + choice.snapshots) or 'none'}.",
        "It is set aside in the folder `discarded` of each data_dir. Check `curve health` next."
        if accept_loss
        else "Nothing has changed. Add --accept-loss to go on, or --keep to choose the other one.",
    )
    if not accept_loss:
        raise typer.Exit(UNFINISHED_EXIT)
