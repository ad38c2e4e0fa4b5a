"""curve chunkserver maintenance on|off ID..."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import HELP, find_chunkserver, find_host
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import InvalidError


class Switch(StrEnum):
    ON = "on"
    OFF = "off"


@verb(
    idle=[
        Idle(
            "wait",
            when=lambda values: values["switch"] == "off",
            why="with `off`, which ends the maintenance at once",
        )
    ]
)
def run(
    switch: Annotated[
        Switch, typer.Argument(metavar="on|off", help="Begin, extend or end maintenance.")
    ],
    chunkservers: Annotated[
        list[str] | None, typer.Argument(metavar="ID...", help=HELP), Completes.CHUNKSERVER
    ] = None,
    host: Annotated[
        list[str] | None,
        typer.Option(metavar="SERVER", help="All chunkservers of this server."),
        Completes.HOST,
    ] = None,
    duration: Annotated[
        str | None,
        typer.Option(
            "--for", "--duration", metavar="T", help="How long it lasts, at most 24h. Default: 1h."
        ),
        ReadAs.DURATION,
    ] = None,
    wait: Annotated[bool, typer.Option(help="Wait until the leadership has moved.")] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Prepare chunkservers for a planned stop, or end that.

    Their leadership moves away, and their replicas are not rebuilt while the maintenance lasts. It
    is refused if stopping them would stop I/O.
    """
    if not chunkservers and not host:
        raise InvalidError("Name a chunkserver, or give --host.", "See: curve chunkserver list")
    if switch is Switch.OFF and duration is not None:
        raise InvalidError("`off` ends the maintenance at once.", "Leave out --for.")
    directory = ClusterDirectory(dir)
    with Cluster.connect(directory.path) as cluster:
        found = [find_chunkserver(cluster, directory, text) for text in chunkservers or ()]
        found += [each for name in host or () for each in find_host(cluster, name)]
        store_ids = [each.store_id for each in found]
        if switch is Switch.ON:
            changed = cluster.begin_maintenance(
                store_ids, "1h" if duration is None else duration, wait=wait
            )
        else:
            changed = cluster.end_maintenance(store_ids)
    names = Names(directory)
    Output(json).result(
        {"chunkservers": [names.fields(each) for each in changed]},
        *(f"{names.of(each)} {_predicate(each, wait)}" for each in changed),
    )


def _predicate(chunkserver: ChunkserverInfo, has_waited: bool) -> str:
    if not chunkserver.maintenance_until_ms:
        return f"is out of maintenance, and is {chunkserver.condition}."
    until = f"is in maintenance until {time_text(chunkserver.maintenance_until_ms)}."
    if has_waited:
        return f"{until} It leads no copyset, and is safe to stop."
    return f"{until} Stop it once `curve chunkserver list` shows that it leads no copyset."
