"""curve repository show NAME."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.REPOSITORY],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one repository, and what uses it."""
    with Cluster.connect(dir) as cluster:
        found = cluster.repositories().get(name)
    show_record(Output(json), "repository", asdict(found))
