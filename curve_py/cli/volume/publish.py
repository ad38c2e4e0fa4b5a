"""curve volume publish NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import (
    SHARED_SNAPSHOT,
    AnyDirOption,
    JsonOption,
    ReadOnlyOption,
    SharedOption,
)
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.core import calls
from curve_py.client.volumes import publishing
from curve_py.local.node_access import attach_mode


@verb(repeatable=True, idle=[SHARED_SNAPSHOT])
def run(
    name: Annotated[str, Completes.VOLUME],
    node: Annotated[
        str,
        typer.Option(metavar="ID", help="The node id of its key.", show_default=False),
        Completes.NODE,
    ],
    read_only: ReadOnlyOption = False,
    shared: SharedOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Permit a node to attach a volume with the node's own key."""
    mode = attach_mode(name, read_only, shared)
    with Cluster.connect(dir) as cluster:
        before = cluster.volumes().get(name).publications
        after = calls.run(cluster.client, publishing.publish(name, node, mode)).publications
    changed = [each for each in after if each.node_id == node and each not in before]
    Output(json).result(
        {"published": name, "node": node, "mode": mode.value, "changed": bool(changed)},
        f"Volume '{name}' is published to {node}, {mode.value}.",
    )
