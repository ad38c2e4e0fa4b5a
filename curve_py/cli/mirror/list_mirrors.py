"""curve mirror list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.mirror.fields import (
    lag_text,
)
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import PoolFilter, selection
from curve_py.client import Cluster
from curve_py.parsing.durations import format_duration


def run(
    pool: PoolFilter = "",
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the mirrors, with the age of their standbys' data."""
    with Cluster.connect(dir) as cluster:
        mirrors = selection(cluster, pool).of_mirrors(cluster.mirrors().list())
    Output(json, wide).table(
        {"mirrors": [asdict(each) for each in mirrors]},
        ("name", "role", "state", "#volumes", "#every", "#lag"),
        [
            (m.name, m.role, m.state, m.volume_count, format_duration(m.every_seconds), lag_text(m))
            for m in mirrors
        ],
        empty="There are no mirrors. See: curve mirror enable --help",
    )
