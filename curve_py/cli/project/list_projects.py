"""curve project list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.project.fields import pools_text, totals
from curve_py.cli.snapshot.fields import time_text
from curve_py.client import Cluster


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List projects with their use and their quotas."""
    with Cluster.connect(dir) as cluster:
        projects = cluster.projects().list()
    Output(json, wide).table(
        {"projects": [asdict(each) for each in projects]},
        ("name", "#volumes", "#provisioned", "#used", "pools", "+created"),
        [
            (each.name, *totals(each), pools_text(each), time_text(each.created_at_ms))
            for each in projects
        ],
        empty="There are no projects; make one with `curve project create NAME`.",
    )
