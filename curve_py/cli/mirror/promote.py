"""curve mirror promote NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.mirror.fields import (
    MirrorArgument,
    data_text,
    following,
    former_lines,
    report,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster


def run(
    name: MirrorArgument,
    force: Annotated[
        bool,
        typer.Option(
            "--force", help="Go on with the last complete round; later writes are missing."
        ),
    ] = False,
    within: Annotated[
        str | None,
        typer.Option(
            metavar="T",
            help="With --force, apply newer rounds for at most this time first; by default 30s.",
            show_default=False,
        ),
        ReadAs.DURATION,
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Make this cluster the primary of a mirror, so that its volumes can be used.

    Without --force, it waits for the final round of the other cluster, and loses nothing. With
    --force, it needs neither the other cluster nor the repository, and takes the newest round
    that it can complete in time.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster, following(output) as progress:
        was_standby = cluster.mirrors().get(name).role == "standby"
        mirror = cluster.mirrors().promote(name, force=force, within=within, progress=progress)
    names = ", ".join(each.name for each in mirror.volumes) or "none"
    lines = [f"This cluster is the primary of mirror '{name}'. Its volumes are: {names}."]
    if force and was_standby:
        source = f"round {mirror.round}" if mirror.round else "the snapshots of the resync"
        lines.append(f"Their data is of {data_text(mirror.round_at_ms)}, from {source}.")
        if mirror.peer_round > mirror.round:
            lines.append(f"The repository had round {mirror.peer_round}, which was out of reach.")
        lines += _advice(name, mirror.peer_role)
    report(output, mirror, *lines, *mirror.missing, *former_lines(mirror))


def _advice(name: str, peer_role: str) -> list[str]:
    resync = command_text("`curve mirror resync {}`", name)
    if peer_role == "standby":
        return ["The other cluster was last seen as a standby, which needs no resync."]
    seen = "was last seen as" if peer_role == "primary" else "may be"
    return [
        f"The other cluster {seen} a primary too, and its data may be newer.",
        f"To keep this cluster's data, stop the other one's users, and run {resync} there.",
        f"To keep the other cluster's data instead, run {resync} here.",
    ]
