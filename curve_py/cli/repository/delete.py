"""curve repository delete NAME."""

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
    names: Annotated[NamesArgument, Completes.REPOSITORY, repeat.NAME],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Forget a name that is not in use, with its credentials and keys. The backups stay."""

    def delete(name: str) -> None:
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), {"deleted": name}):
            url = cluster.repositories().get(name).url
            cluster.repositories().delete(name)
            Output(json).result(
                {"deleted": name, "changed": True},
                f"Repository '{name}' is deleted. Its backups stay in {url}.",
            )

    for_each(names, delete, as_json=json)
