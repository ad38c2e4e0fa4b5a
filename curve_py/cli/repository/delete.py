"""curve repository delete NAME."""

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
    """Forget a name that is not in use, with its credentials and keys. The backups stay."""
    with Cluster.connect(dir) as cluster:
        url = cluster.repositories().get(name).url
        cluster.repositories().delete(name)
    Output(json).result(
        {"deleted": name}, f"Repository '{name}' is deleted. Its backups stay in {url}."
    )
