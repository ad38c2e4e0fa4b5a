"""curve mirror enable VOLUME... --to URL."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.mirror.fields import (
    KeyOption,
    RateOption,
    report,
    settings_of,
    trouble_lines,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.parsing.durations import format_duration


@verb(repeatable=True)
def run(
    volumes: Annotated[
        list[str], typer.Argument(metavar="VOLUME...", show_default=False), Completes.VOLUME
    ],
    to: Annotated[
        str,
        typer.Option(metavar="URL", help="A repository that both clusters reach."),
        Completes.REPOSITORY,
    ] = "",
    name: Annotated[
        str, typer.Option("--name", help="Name of the mirror; by default that of its one volume.")
    ] = "",
    every: Annotated[
        str | None,
        typer.Option(
            metavar="T", help="Interval, at least 10s; by default 1m.", show_default=False
        ),
        ReadAs.DURATION,
    ] = None,
    key_file: KeyOption = None,
    rate: RateOption = None,
    replace: Annotated[
        bool,
        typer.Option(
            "--replace", help="Delete an abandoned mirror of this name, or move to an empty URL."
        ),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Send the changes of volumes or shares to a repository, for a second cluster.

    The volumes of one mirror are copied at one point in time, and switch over together. Repeat the
    command to add volumes, or to change the interval, the rate or the credentials.
    """
    with Cluster.connect(dir) as cluster:
        known = name or cluster.volumes().get(volumes[0]).mirror
        before = settings_of(cluster, known) if known else None
        mirror = cluster.mirrors().enable(
            volumes, to, name=name, every=every, key_file=key_file, rate=rate, replace=replace
        )
        changed = settings_of(cluster, mirror.name) != before
    names = ", ".join(each.name for each in mirror.volumes)
    how = "encrypted" if mirror.encrypted else "not encrypted"
    report(
        Output(json),
        mirror,
        f"Mirror '{mirror.name}' copies {names} every {format_duration(mirror.every_seconds)} "
        f"through {mirror.url}, {how}.",
        *trouble_lines(mirror),
        changed=changed,
    )
