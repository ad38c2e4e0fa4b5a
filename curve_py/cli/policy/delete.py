"""curve policy delete NAME."""

from __future__ import annotations

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import for_each_name
from curve_py.client import Cluster


@for_each_name
def run(
    name: str,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a policy. Its snapshots and backups stay until you delete them."""
    with Cluster.connect(dir) as cluster:
        cluster.policies().delete(name)
    Output(json).result(
        {"deleted": name}, f"Policy '{name}' is deleted. Its snapshots and backups stay."
    )
