"""curve chunkserver list."""

from __future__ import annotations

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import PoolFilter, selection
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.parsing.sizes import format_size


def run(
    pool: PoolFilter = "",
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List chunkservers with their state, space and processes."""
    with Cluster.connect(dir) as cluster:
        chunkservers = selection(cluster, pool).of_chunkservers(cluster.chunkservers())
    names = Names(ClusterDirectory(dir))
    Output(json, wide).table(
        {"chunkservers": [names.fields(chunkserver) for chunkserver in chunkservers]},
        (
            "name",
            "+store",
            "state",
            "+address",
            "+zone",
            "server",
            "+#pid",
            "#used",
            "#capacity",
            "#leads",
            "+version",
            "+io path",
            "+class",
        ),
        [
            (
                names.of(c),
                c.store_id,
                c.condition,
                c.data_address,
                c.zone,
                c.server,
                c.pid or "-",
                format_size(c.used_bytes),
                format_size(c.capacity_bytes),
                f"{c.leader_count} of {c.replica_count}",
                c.version or "-",
                c.io_path or "-",
                c.disk_class or "-",
            )
            for c in chunkservers
        ],
        empty="No chunkserver has registered yet.",
    )
