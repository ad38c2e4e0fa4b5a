"""curve share update NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.share.fields import (
    NONE,
    access_line,
    mount_lines,
    not_served_line,
    share_fields,
    warning_lines,
)
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import InvalidError


@verb(refuses_increments=True)
def run(
    name: Annotated[str, Completes.SHARE],
    allow: Annotated[
        list[str] | None,
        typer.Option(metavar="NETWORK", help="Admit this IP address or network. May be repeated."),
    ] = None,
    disallow: Annotated[
        list[str] | None,
        typer.Option(metavar="NETWORK", help="Remove an entry of --allow. May be repeated."),
    ] = None,
    address: Annotated[
        str | None,
        typer.Option(
            metavar="IP",
            help=f"The new floating address, or `{NONE}`. A change restarts the share, and mounts "
            "of the old floating address stop working.",
        ),
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change which machines may mount a share, or its floating address."""
    if not (allow or disallow) and address is None:
        raise InvalidError("There is nothing to change.", "Give --allow, --disallow or --address.")
    with Cluster.connect(dir) as cluster:
        shares = cluster.shares()
        was_served = not shares.get(name).problem
        share = shares.update(
            name,
            allow=allow or (),
            disallow=disallow or (),
            floating_address="" if address == NONE else address,
        )
        if was_served:
            share = shares.wait(name)
        servers = shares.list().servers
    Output(json).result(
        {"share": share_fields(share)},
        f"Share '{name}' is updated.",
        *([not_served_line(share)] if share.problem else []),
        access_line(share),
        *mount_lines(share, len(servers)),
        *warning_lines(share),
    )
