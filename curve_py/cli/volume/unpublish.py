"""curve volume unpublish NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.core import calls
from curve_py.client.volumes import publishing


@verb(repeatable=True)
def run(
    name: Annotated[str, Completes.VOLUME, repeat.VOLUME_OR_SNAPSHOT],
    node: Annotated[
        str,
        typer.Option(metavar="N", help="Only from this node; by default from all."),
        Completes.NODE,
        repeat.NODE,
    ] = "",
    force: Annotated[
        bool, typer.Option("--force", help="Take it even while in use. Its users get I/O errors.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take a volume away from the nodes that it is published to.

    Kubernetes does this for its own nodes, unless it has forgotten one.
    """
    gone = {"unpublished": name, "nodes": []}
    with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), gone):
        nodes = calls.run(cluster.client, publishing.unpublish(name, node, force))
        Output(json).result(
            {"unpublished": name, "nodes": nodes, "changed": True},
            f"Volume '{name}' is not published to {', '.join(nodes)} any more.",
        )
