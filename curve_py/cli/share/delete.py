"""curve share delete NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    name: str,
    force: Annotated[
        bool,
        typer.Option("--force", help="Delete it even while it is published or has directories."),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a share and its files; there is no way back.

    Unmount it everywhere first. The cluster does not know of mounts from the allowed networks, and
    programs that use such a mount would wait forever.
    """
    with Cluster.connect(dir) as cluster:
        cluster.shares().delete(name, force=force)
    Output(json).result(
        {"deleted": name}, f"Share '{name}' is deleted; its space comes back within a minute."
    )
