"""curve share unpublish NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.core.requests import not_published


@verb(repeatable=True)
def run(
    name: Annotated[str, Completes.SHARE, repeat.NAME],
    node: Annotated[
        str,
        typer.Option(metavar="N", help="Only from this node; by default from all."),
        Completes.NODE,
        repeat.NODE,
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="Take it even while it is mounted there.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take a share and its directories away from the Kubernetes nodes that they are published to.

    Kubernetes normally does this. Use it for a node that Kubernetes has forgotten.
    """
    gone = {"unpublished": name, "nodes": []}
    with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), gone):
        nodes = cluster.shares().unpublish(name, node, force=force)
        if not nodes:
            raise not_published("share", name, node)
        Output(json).result(
            {"unpublished": name, "nodes": nodes, "changed": True},
            f"Share '{name}' is not published to {', '.join(nodes)} any more.",
        )
