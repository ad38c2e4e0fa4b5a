"""curve chunkserver undrain ID: takes a drained chunkserver back into service."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import HELP, find_chunkserver
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    chunkserver: Annotated[str, typer.Argument(metavar="ID", help=HELP), Completes.CHUNKSERVER],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End a drain, so that the chunkserver gets replicas again."""
    output = Output(json)
    directory = ClusterDirectory(dir)
    with Cluster.connect(directory.path) as cluster:
        found = find_chunkserver(cluster, directory, chunkserver)
        changed = cluster.undrain_chunkserver(found.store_id)
    names = Names(directory)
    when = "" if changed.state == "up" else " once it is up"
    output.result(
        {"chunkserver": names.fields(changed)},
        names.told(
            f"Chunkserver {changed.data_address} is in service; replicas come back to it{when}."
        ),
    )
