"""curve task show ID."""

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.client import Cluster


def run(
    task_id: Annotated[int, typer.Argument(metavar="ID"), Completes.TASK],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one task, with its progress or its error."""
    with Cluster.connect(dir) as cluster:
        task = cluster.transfers().get(task_id)
    show_record(Output(json), "task", asdict(task))
