"""curve pool show NAME."""

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.selection import find_pool
from curve_py.cli.showing import show_record
from curve_py.client import Cluster


def run(
    name: Annotated[str, typer.Argument()] = "default",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one pool: its space, layout, limits and trash."""
    with Cluster.connect(dir) as cluster:
        pool = find_pool(cluster, name)
    show_record(Output(json), "pool", asdict(pool))
