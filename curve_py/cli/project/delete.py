"""curve project delete NAME."""

from __future__ import annotations

from typing import Annotated

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import NamesArgument, for_each, verb
from curve_py.client import Cluster


@verb(repeatable=True)
def run(
    names: Annotated[NamesArgument, Completes.PROJECT, repeat.NAME],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a project that owns nothing and has no valid key."""

    def delete(name: str) -> None:
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), {"deleted": name}):
            cluster.projects().delete(name)
            Output(json).result({"deleted": name, "changed": True}, f"Project '{name}' is deleted.")

    for_each(names, delete, as_json=json)
