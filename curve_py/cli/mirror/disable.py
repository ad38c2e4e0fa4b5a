"""curve mirror disable NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import NamesArgument, for_each, verb
from curve_py.client import Cluster
from curve_py.errors import NotFoundError


@verb(repeatable=True)
def run(
    names: Annotated[NamesArgument, Completes.MIRROR, repeat.NAME],
    volumes: Annotated[
        list[str] | None,
        typer.Option("--volume", help="Only take this volume out; repeatable.", show_default=False),
        Completes.VOLUME,
        repeat.NAME,
    ] = None,
    force: Annotated[
        bool, typer.Option("--force", help="Leave the repository as it is, and do not wait for it.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End this cluster's side of a mirror. Its volumes stay, as plain ones.

    A standby's volumes have the last complete round. The cluster that disables the mirror last
    deletes it from the repository.
    """

    def disable(name: str) -> None:
        fields = {"name": name, "volumes": volumes or []}
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), fields):
            leaving = volumes or []
            if leaving and repeat.if_needed():
                members = {each.name for each in cluster.mirrors().get(name).volumes}
                if not (leaving := [each for each in leaving if each in members]):
                    raise NotFoundError(f"Mirror '{name}' has no such volume.")
            cluster.mirrors().disable(name, leaving, force=force)
            what = (
                f"no longer copies {', '.join(leaving)}"
                if leaving
                else "is disabled in this cluster"
            )
            Output(json).result({**fields, "changed": True}, f"Mirror '{name}' {what}.")

    for_each(names, disable, as_json=json)
