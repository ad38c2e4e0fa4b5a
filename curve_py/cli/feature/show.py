"""curve feature show NAME."""

from dataclasses import asdict
from typing import Annotated

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.feature.lines import feature_lines
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import named
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    name: Annotated[str, Completes.FEATURE],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one feature, and the servers that it waits for."""
    with Cluster.connect(dir) as cluster:
        features = cluster.features()
    record = named("feature", name, map(asdict, features))
    shown = [each for each in features if each.name == name]
    Output(json).result({"feature": record}, *feature_lines(shown, Names(ClusterDirectory(dir))))
