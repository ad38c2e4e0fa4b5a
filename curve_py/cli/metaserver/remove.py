"""curve metaserver remove ID."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.metaserver.fields import ID_HELP, id_of, list_fields, name_of, tolerance
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.metaservers import LocalMetaservers


def run(
    metaserver: Annotated[str, typer.Argument(metavar="ID", help=ID_HELP), Completes.METASERVER],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Remove a metaserver for good, or cancel its addition."""
    directory = ClusterDirectory(dir)
    description = directory.load()
    with Cluster.connect(dir) as cluster:
        calls = cluster.membership()
        local = LocalMetaservers(directory, calls)
        node_id = calls.remove(id_of(description, metaserver)).node_id
        if name := name_of(description, node_id):
            listed = local.finish()
            sentence = f"{name} is removed, and {directory.data_dir(name)} can be deleted."
        else:
            listed = calls.wait()
            sentence = f"Metaserver {node_id} is removed. Disable its unit and delete its data_dir."
    fields = {"node_id": node_id, "metaservers": list_fields(description, listed)}
    Output(json).result(fields, sentence, tolerance(listed))
