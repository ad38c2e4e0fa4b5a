"""curve security ca."""

from __future__ import annotations

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.errors import NotFoundError


def run(
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Print the certificate of the cluster's CA, for a browser or for curl --cacert."""
    with Cluster.connect(dir) as cluster:
        trusted = cluster.security().status().trusted
    if not trusted:
        raise NotFoundError("The cluster has no TLS yet.", "Run: curve security strict")
    Output(json).result({"trusted": trusted}, *trusted.splitlines())
