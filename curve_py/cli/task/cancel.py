"""curve task cancel ID."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import for_each_name
from curve_py.client import Cluster


@for_each_name
def run(
    task_id: Annotated[int, typer.Argument(metavar="ID")],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End an unfinished or failed backup.

    What it has stored stays as an incomplete backup, which can be resumed or deleted.
    """
    with Cluster.connect(dir) as cluster:
        task = cluster.transfers().cancel(task_id)
    Output(json).result({"task": asdict(task)}, f"Task {task_id} is cancelled.")
