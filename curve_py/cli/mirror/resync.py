"""curve mirror resync NAME."""

from __future__ import annotations

from curve_py.cli.mirror.fields import (
    MirrorArgument,
    former_lines,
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
    """Follow the other cluster again, after both have been primaries.

    This cluster's data stays in snapshots. Its volumes return to the last round that both clusters
    have, and get only what has changed since. They must not be in use.
    """
    with Cluster.connect(dir) as cluster:
        mirror = cluster.mirrors().resync(name)
    verb = "is" if mirror.role == "standby" else "is becoming"
    lines = [f"This cluster {verb} the standby of mirror '{name}'."]
    if mirror.kept_as:
        lines.append(f"Its own data is in the snapshots VOLUME@{mirror.kept_as}.")
    if not mirror.round:
        lines.append("The clusters have no round in common, so it reads all data again.")
    report(Output(json), mirror, *lines, *former_lines(mirror))
