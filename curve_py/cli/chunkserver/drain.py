"""curve chunkserver drain ID: begins to empty a chunkserver."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import HELP, find_chunkserver
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.options import AcceptRiskOption, DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    chunkserver: Annotated[str, typer.Argument(metavar="ID", help=HELP), Completes.CHUNKSERVER],
    accept_risk: AcceptRiskOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Empty a chunkserver: its replicas move to others, one by one, at full replication.

    If a pool would lack a failure domain, it needs --accept-risk, which narrows that pool's.
    """
    from curve_py.host.retiring import begin_drain  # too slow for a --help

    output = Output(json)
    directory = ClusterDirectory(dir)
    with Cluster.connect(directory.path) as cluster:
        found = find_chunkserver(cluster, directory, chunkserver)
        changed = begin_drain(cluster, found.store_id, accept_risk, output.note)
    names = Names(directory)
    output.result(
        {"chunkserver": names.fields(changed)},
        f"{changed.assigned_count} replicas move away from {names.told(changed.data_address)}; "
        "see how far it is with: curve task list --follow",
    )
