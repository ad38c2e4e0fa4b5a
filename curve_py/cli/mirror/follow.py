"""curve mirror follow NAME --from URL."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.mirror.fields import (
    KeyOption,
    RateOption,
    settings_of,
    trouble_lines,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.traits import places
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import InvalidError


@verb(repeatable=True)
def run(
    name: Annotated[str, typer.Argument(metavar="NAME", show_default=False)] = "",
    url: Annotated[
        str,
        typer.Option("--from", metavar="URL", help="The repository of the mirror."),
        Completes.REPOSITORY,
    ] = "",
    every_mirror: Annotated[
        bool, typer.Option("--all", help="Follow every mirror that the repository has now.")
    ] = False,
    pool: Annotated[str, typer.Option(help="Pool of the standby volumes."), Completes.POOL] = "",
    key_file: KeyOption = None,
    rate: RateOption = None,
    replace: Annotated[
        bool, typer.Option("--replace", help="Take the place of a cluster that is lost.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Keep standby copies of another cluster's mirrored volumes.

    Repeat the command to change the pool, the rate or the credentials. In either cluster, it also
    follows the repository to a new address.
    """
    if bool(name) == every_mirror or (every_mirror and (replace or not url)):
        remedy = "Give NAME, or --all with --from and without --replace."
        raise InvalidError("It is not clear which mirror to follow.", remedy)
    with Cluster.connect(dir) as cluster:
        calls = cluster.mirrors()
        names = [name]
        if every_mirror:
            names = _to_follow(cluster, url)
        before = [settings_of(cluster, each) for each in names]
        mirrors = [
            calls.follow(each, url, pool=pool, key_file=key_file, rate=rate, replace=replace)
            for each in names
        ]
        changed = [settings_of(cluster, each) for each in names] != before
    lines = [] if mirrors else ["The repository has no mirror that this cluster lacks."]
    for each in mirrors:
        lines.append(f"This cluster is the {each.role} of mirror '{each.name}'.")
        lines += trouble_lines(each)
    Output(json).result({"mirrors": [asdict(each) for each in mirrors], "changed": changed}, *lines)


def _to_follow(cluster: Cluster, url: str) -> list[str]:
    """The names of the mirrors to follow. With --if-needed they include the present standbys,
    which then get the options and credentials.
    """
    names = set(cluster.mirrors().offered(url))
    for known in cluster.mirrors().list():
        if known.name in names and repeat.if_needed():
            traits = {"repository": places(cluster, known.url, url)}
            remedy = "Follow the other mirrors by their names, or disable this one."
            repeat.check_same(f"Mirror '{known.name}'", traits, remedy)
            if known.role == "standby":
                continue
        names.discard(known.name)
    return sorted(names)
