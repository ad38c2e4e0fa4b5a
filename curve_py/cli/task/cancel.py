"""curve task cancel ID."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import for_each
from curve_py.client import Cluster


def run(
    task_ids: Annotated[
        list[int], typer.Argument(metavar="ID...", show_default=False), Completes.TASK
    ],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End an unfinished or failed backup, move, flattening or load.

    What a backup has stored stays as an incomplete backup, which can be resumed or deleted. A
    volume stays in its old pool. A clone stays a clone, and keeps what was copied. A load's
    volume is deleted. The load cannot be cancelled if its volume has been used, or if its source
    has failed; delete the volume instead.
    """

    def cancel(task_id: int) -> None:
        with Cluster.connect(dir) as cluster:
            task = cluster.transfers().cancel(task_id)
        Output(json).result({"task": asdict(task)}, f"Task {task_id} is cancelled.")

    for_each(task_ids, cancel, as_json=json)
