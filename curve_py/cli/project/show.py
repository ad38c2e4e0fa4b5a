"""curve project show [NAME]."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.project.fields import USE_COLUMNS, free_bytes, pools_text, totals, use_cells
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.tables import PROPERTIES
from curve_py.cli.volume.fields import qos_text
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size


def run(
    name: Annotated[
        str,
        typer.Argument(help="Default: your key's project.", show_default=False),
        Completes.PROJECT,
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one project: its quotas and limits, and its space and I/O in each pool."""
    with Cluster.connect(dir) as cluster:
        project = cluster.projects().get(name)
        free = free_bytes(project, cluster.pools())
    output = Output(json)
    rows = [
        ("name", project.name),
        ("created", time_text(project.created_at_ms)),
        ("pools", pools_text(project)),
        *zip(("volumes", "provisioned", "used"), totals(project), strict=True),
        *((f"free in {pool}", "?" if n is None else format_size(n)) for pool, n in free.items()),
        ("default I/O limit", qos_text(project.default_qos) or "none"),
        ("maximum I/O limit", qos_text(project.max_qos) or "none"),
    ]
    output.table({"project": asdict(project), "free_bytes": free}, PROPERTIES, rows)
    if project.use and not json:
        output.table(
            {}, ("pool", *USE_COLUMNS), [(u.pool_name, *use_cells(u)) for u in project.use]
        )
