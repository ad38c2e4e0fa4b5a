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
    check_one_of,
)
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import AttachMode, Cluster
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
    migrate: Annotated[
        bool,
        typer.Option("--migrate", help="Admit it beside the present node, until either detaches."),
    ] = False,
    steal: Annotated[
        bool, typer.Option("--steal", help="Unpublish and fence the present node, if it is dead.")
    ] = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Permit a node to attach a volume with the node's own key."""
    mode = attach_mode(name, read_only, shared)
    check_one_of(read_only=read_only, shared=shared, migrate=migrate)
    check_one_of(steal=steal, migrate=migrate)
    with Cluster.connect(dir) as cluster:
        before = cluster.volumes().get(name).publications
        after = (
            cluster.volumes().publish(name, node, mode, migrate=migrate, steal=steal).publications
        )
    changed = [each for each in after if each.node_id == node and each not in before]
    lost = {each.node_id for each in before} - {each.node_id for each in after}
    sentences = [f"Volume '{name}' is published to {node}, {mode.value}."]
    if steal and lost:
        sentences.append(f"Unpublished and fenced: {', '.join(sorted(lost))}.")
    if mode is AttachMode.EXCLUSIVE and len(after) > 1:
        both = " and ".join(each.node_id for each in after)
        sentences.append(f"Of {both}, the first to detach it loses its publication.")
    Output(json).result(
        {"published": name, "node": node, "mode": mode.value, "changed": bool(changed or lost)},
        *sentences,
    )
