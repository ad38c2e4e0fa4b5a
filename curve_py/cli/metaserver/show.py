"""curve metaserver show ID."""

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.metaserver.fields import ID_HELP, id_of, list_fields
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import NotFoundError


def run(
    metaserver: Annotated[str, typer.Argument(metavar="ID", help=ID_HELP), Completes.METASERVER],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one metaserver: its addresses and role."""
    with Cluster.connect(dir) as cluster:
        listed = cluster.membership().list()
    description = ClusterDirectory(dir).load()
    wanted = id_of(description, metaserver)
    found = [
        each
        for each in list_fields(description, listed)
        if each["node_id"].startswith(wanted.lower())
        or wanted in (each["grpc_address"], each["peer_address"])
    ]
    if len(found) != 1:
        raise NotFoundError(
            f"'{metaserver}' means {len(found)} metaservers.", "See: curve metaserver list"
        )
    show_record(Output(json), "metaserver", found[0])
