"""curve metaserver add [ADDRESS]: admits a new metaserver. `replace` shares the work."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.metaserver.fields import id_of, list_fields, name_of, tolerance
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.members.operations import MetaserverList
from curve_py.errors import InvalidError
from curve_py.local.metaservers import LocalMetaservers
from curve_py.parsing.addresses import parse_address

_PEER_PORT = 7201

AddressArgument = Annotated[
    str,
    typer.Argument(
        metavar="[ADDRESS]",
        help="gRPC address of the new metaserver, like 10.0.0.4:7101. Not with `curve up`.",
        show_default=False,
    ),
]
PeerOption = Annotated[
    str,
    typer.Option(
        metavar="HOST:PORT",
        help=f"Where the other metaservers reach it; by default port {_PEER_PORT} of its host.",
        show_default=False,
    ),
]


def run(
    address: AddressArgument = "",
    peer_address: PeerOption = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Add a metaserver and print its settings; one of this machine's cluster is started."""
    admit(Output(json), dir, address, peer_address, None)


def admit(output: Output, path: Path | None, address: str, peer: str, old: str | None) -> None:
    directory = ClusterDirectory(path)
    description = directory.load()
    replaces = "" if old is None else id_of(description, old)
    if description.elsewhere and not address:
        raise InvalidError("The new metaserver's address is missing.", "Add it: 10.0.0.4:7101")
    if not description.elsewhere and (address or peer):
        raise InvalidError("A cluster of `curve up` chooses its own addresses.", "Leave them out.")
    with Cluster.connect(path) as cluster:
        if description.elsewhere:
            peer = peer or f"{parse_address(address).rpartition(':')[0]}:{_PEER_PORT}"
            listed = cluster.membership().add(address, peer, replaces=replaces)
            settings = _settings(listed)
            output.note(
                "The cluster waits for the new metaserver. Put these lines at the end of its "
                "settings, after `secret_file` and an empty `data_dir`. Start it once with --join, "
                "and watch `curve metaserver list`."
            )
            sentences = [settings]
        else:
            listed = LocalMetaservers(directory, cluster.membership()).add(replaces)
            description, settings = directory.load(), ""
            done = f"has replaced {old}" if old else "is added"
            sentences = [f"{name_of(description, listed.node_id)} {done}.", tolerance(listed)]
    members = list_fields(description, listed)
    fields = {"node_id": listed.node_id, "settings": settings, "metaservers": members}
    output.result(fields, *(line for each in sentences for line in each.splitlines()))


def _settings(listed: MetaserverList) -> str:
    new = next(member for member in listed.members if member.node_id == listed.node_id)
    return (
        f'node_id = "{new.node_id}"\ngrpc_listen = "{new.grpc_address}"\n'
        f'peer_listen = "{new.peer_address}"\n{listed.members_toml()}'
    )
