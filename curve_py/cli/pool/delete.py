"""curve pool delete NAME."""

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
    """Delete a pool that has no volumes, snapshots or trash."""
    with Cluster.connect(dir) as cluster:
        cluster.delete_pool(name)
    Output(json).result({"deleted": name}, f"Pool '{name}' is deleted.")
