"""curve mirror demote NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.mirror.fields import (
    MirrorArgument,
    following,
    report,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    name: MirrorArgument,
    wait: Annotated[bool, typer.Option(help="Wait until the final round is sent.")] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Give up the primary role: lock the volumes, and send a final round.

    The volumes must not be in use. The cluster goes on if the command is interrupted.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster, following(output) as progress:
        mirror = cluster.mirrors().demote(name, wait=wait, progress=progress)
    what = "is a standby" if mirror.role == "standby" else "sends its final round"
    lines = [f"Mirror '{name}' {what}."]
    if mirror.peer_role != "primary":
        lines.append(command_text("Run `curve mirror promote {}` in the other cluster.", name))
    report(output, mirror, *lines)
