"""curve metaserver replace ID [ADDRESS]."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.metaserver.add import AddressArgument, PeerOption, admit
from curve_py.cli.metaserver.fields import ID_HELP
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output


def run(
    metaserver: Annotated[str, typer.Argument(metavar="ID", help=ID_HELP), Completes.METASERVER],
    address: AddressArgument = "",
    peer_address: PeerOption = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Add a metaserver as `add` does; the old one leaves when the new one has caught up."""
    admit(Output(json), dir, address, peer_address, metaserver)
