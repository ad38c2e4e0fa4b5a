"""curve chunkserver show ID."""

from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import HELP, find_chunkserver
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    chunkserver: Annotated[str, typer.Argument(metavar="ID", help=HELP), Completes.CHUNKSERVER],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one chunkserver: its addresses, state, space and version."""
    directory = ClusterDirectory(dir)
    with Cluster.connect(dir) as cluster:
        found = find_chunkserver(cluster, directory, chunkserver)
    show_record(Output(json), "chunkserver", Names(directory).fields(found))
