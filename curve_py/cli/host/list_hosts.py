"""curve host list."""

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.chunkservers import operations
from curve_py.client.core import calls
from curve_py.parsing.sizes import format_size


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the hosts that have chunkservers, with their zones and space."""
    with Cluster.connect(dir) as cluster:
        hosts = calls.run(cluster.client, operations.hosts())
    Output(json, wide).table(
        {"hosts": [asdict(host) for host in hosts]},
        ("name", "zone", "#stores up", "#used", "#capacity", "+version"),
        [
            (
                host.name,
                host.zone,
                f"{host.stores_up} of {len(host.store_ids)}",
                format_size(host.used_bytes),
                format_size(host.capacity_bytes),
                ", ".join(host.versions) or "-",
            )
            for host in hosts
        ],
        empty="No chunkserver has registered yet.",
    )
