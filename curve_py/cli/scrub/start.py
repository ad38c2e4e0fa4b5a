"""curve scrub start [--store ID]... [--rate RATE]."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import HELP, find_chunkserver
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.scrub.status import show_scrub
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.parsing.lists import split_list
from curve_py.parsing.sizes import parse_rate

StoreOption = Annotated[
    list[str] | None,
    typer.Option("--store", metavar="ID", help=f"{HELP} May be repeated. Default: all."),
    Completes.CHUNKSERVER,
]


def run(
    store: StoreOption = None,
    rate: Annotated[
        str,
        typer.Option(metavar="RATE", help="Limit for each store, such as 16MiB/s. 0: none."),
        ReadAs.RATE,
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Scrub stores now: read all data, repair corruption and compare replicas.

    The exit code is 1 if a store could not be reached.
    """
    bytes_per_second = parse_rate(rate) if rate else 0
    directory = ClusterDirectory(dir)
    with Cluster.connect(directory.path) as cluster:
        stores = [
            find_chunkserver(cluster, directory, each).store_id
            for each in split_list(store or ()) or store or ()
        ]
        report = cluster.scrub(stores, start=True, bytes_per_second=bytes_per_second)
        known = [] if json else cluster.chunkservers()
    show_scrub(Output(json), report, Names(directory), known)
    if report.unreachable:
        raise typer.Exit(1)
