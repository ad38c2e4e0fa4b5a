"""curve feature list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.feature.lines import feature_lines
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


def run(
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the features, and the servers that each one waits for."""
    with Cluster.connect(dir) as cluster:
        features = cluster.features()
    lines = feature_lines(features, Names(ClusterDirectory(dir)))
    Output(json).result({"features": [asdict(each) for each in features]}, *lines)
