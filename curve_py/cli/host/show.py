"""curve host show NAME."""

from dataclasses import asdict
from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.client import Cluster
from curve_py.client.chunkservers import operations
from curve_py.client.core import calls


def run(
    name: Annotated[str, Completes.HOST],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one host, with its stores."""
    with Cluster.connect(dir) as cluster:
        host = calls.run(cluster.client, operations.get_host(name))
    show_record(Output(json), "host", asdict(host))
