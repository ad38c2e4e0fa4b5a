"""curve key show NAME."""

from dataclasses import asdict
from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import named, show_record
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.KEY],
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one key: its role, its pool or project, and whether it is revoked."""
    with Cluster.connect(dir) as cluster:
        keys = cluster.keys().list()
    show_record(Output(json), "key", named("key", name, map(asdict, keys)))
