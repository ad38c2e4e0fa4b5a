"""curve task wait ID."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import wait_for
from curve_py.client import Cluster


def run(
    task_id: Annotated[int, typer.Argument(metavar="ID"), Completes.TASK],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Wait for a backup, a load, a flattening or a move, and show its progress."""
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        task = wait_for(cluster, task_id, output)
    output.result({"task": asdict(task)}, f"Task {task_id} is done.")
