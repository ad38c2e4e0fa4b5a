"""curve mirror sync NAME."""

from __future__ import annotations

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
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Send a round now, or on a standby apply the newest one, and wait for that."""
    output = Output(json)
    with Cluster.connect(dir) as cluster, following(output) as progress:
        mirror = cluster.mirrors().sync(name, progress=progress)
    where = "This standby" if mirror.role == "standby" else "The repository"
    report(output, mirror, f"{where} has the data of {data_text(mirror.round_at_ms)}.")
