"""curve host move [OLD=]NEW..."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.cluster import host_options as shared
from curve_py.cli.idle_options import Takes
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.client.discovery.host_layout import Layout


def run(
    addresses: Annotated[
        list[str],
        typer.Argument(
            metavar="[OLD=]NEW...",
            help="The new IP address of this host, or the old and the new one of each host.",
        ),
        Takes.ONE_VALUE_PER_KEY,
    ],
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Move this host's services to another IP address, which the host must have already.

    If several hosts have lost their addresses at once, run it on each host, with all pairs.
    """
    from curve_py.host.moving import move_host  # too slow for a --help

    output = Output(json)
    move = move_host(Layout(root), addresses, output.note, start=not no_start)
    pairs = [f"{old}={new}" for old, new in move.moves.items()]
    if move.to_restart:
        sentences = [f"Restart {', '.join(move.to_restart)}, and then repeat this command."]
    elif not move.is_finished:
        sentences = [
            command_text(
                "This host is ready, but the metaservers have no leader yet. Run this on each "
                "other host: curve host move {}",
                pairs,
            )
        ]
    else:
        sentences = ["The cluster uses the new addresses."]
    if move.is_finished and move.strands_others:
        sentences.append(
            command_text(
                "No metaserver has stayed. Run this on each other host: curve host move {}", pairs
            )
        )
    fields = {"moves": move.moves, "to_restart": move.to_restart, "finished": move.is_finished}
    output.result(fields, *sentences)
