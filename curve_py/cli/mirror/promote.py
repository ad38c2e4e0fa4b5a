"""curve mirror promote NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.mirror.fields import (
    MirrorArgument,
    data_text,
    following,
    report,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    name: MirrorArgument,
    force: Annotated[
        bool,
        typer.Option(
            "--force", help="Go on with the last complete round; later writes are missing."
        ),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Make this cluster the primary of a mirror, so that its volumes can be used.

    Without --force, it waits for the final round of the other cluster, and loses nothing. With
    --force, it needs neither the other cluster nor the repository.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster, following(output) as progress:
        was_standby = cluster.mirrors().get(name).role == "standby"
        mirror = cluster.mirrors().promote(name, force=force, progress=progress)
    names = ", ".join(each.name for each in mirror.volumes) or "none"
    lines = [f"This cluster is the primary of mirror '{name}'. Its volumes are: {names}."]
    if force and was_standby:
        lines += [
            f"Their data is of {data_text(mirror.round_at_ms)}.",
            f"Keep the other cluster's users stopped, and run `curve mirror resync {name}` there.",
        ]
    report(output, mirror, *lines)
