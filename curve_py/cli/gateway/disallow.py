"""curve gateway disallow VOLUME NQN..."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.gateway.fields import (
    VolumeArgument,
    export_fields,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.errors import InvalidError
from curve_py.parsing.lists import split_list


def run(
    volume: Annotated[VolumeArgument, Completes.EXPORT],
    hosts: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NQN]...", help="The hosts to remove.", show_default=False),
    ] = None,
    any_host: Annotated[
        bool, typer.Option("--any-host", help="Admit only the named hosts from now on.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take an export away from hosts.

    When the command returns, they can neither read nor write, even through a gateway that is cut
    off. The I/O of the other hosts pauses briefly.
    """
    nqns = split_list(hosts or ())
    if not (nqns or any_host):
        raise InvalidError("No host is named.", "Give its NQN, or --any-host.")
    with Cluster.connect(dir) as cluster:
        export = cluster.gateways().update(
            volume, disallow=nqns, any_host=False if any_host else None
        )
    lines = [f"{nqn} has lost its access to '{volume}'." for nqn in nqns]
    if any_host:
        lines.append(f"Only named hosts may connect to '{volume}'.")
    Output(json).result({"export": export_fields(export)}, *lines)
