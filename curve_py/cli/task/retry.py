"""curve task retry ID."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(
    task_id: Annotated[int, typer.Argument(metavar="ID"), Completes.TASK],
    url: Annotated[
        str,
        typer.Option(
            "--url",
            metavar="URL",
            help="For an import over HTTP: a new signed URL of the same file.",
        ),
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Resume a backup or a load that has failed or waits, with your present AWS credentials."""
    with Cluster.connect(dir) as cluster:
        task = cluster.transfers().retry(task_id, url=url)
    Output(json).result(
        {"task": asdict(task)},
        f"Task {task_id} resumes. " + command_text("See: curve task wait {}", task_id),
    )
