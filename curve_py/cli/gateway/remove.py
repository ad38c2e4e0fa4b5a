"""curve gateway remove NAME."""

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
    names: Annotated[NamesArgument, Completes.GATEWAY, repeat.NAME],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Forget a gateway that is gone for good.

    Its exports get another gateway, unless their gateways were named and one of them is left. Hosts
    must connect to the new gateway themselves.
    """

    def remove(name: str) -> None:
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), {"removed": name}):
            cluster.gateways().remove(name)
            Output(json).result({"removed": name, "changed": True}, f"Gateway {name} is removed.")

    for_each(names, remove, as_json=json)
