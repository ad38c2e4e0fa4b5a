"""curve pool list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster


def run(dir: DirOption = None, json: JsonOption = False) -> None:  # noqa: A002
    """List pools with their copysets and volumes."""
    with Cluster.connect(dir) as cluster:
        pools = cluster.pools()
    output = Output(json)
    output.table(
        {"pools": [asdict(pool) for pool in pools]},
        ("name", "state", "#copysets", "#replicas", "#chunkservers", "#volumes", "failure domain"),
        [
            (
                pool.name,
                pool.state,
                pool.copyset_count,
                pool.replica_count,
                len(pool.store_ids),
                pool.volume_count,
                pool.failure_domain or "?",
            )
            for pool in pools
        ],
        empty="There is no pool; make one with `curve pool create`.",
    )
    if not json:
        output.result(
            {}, *(f"{p.name}: {p.placement_warning}" for p in pools if p.placement_warning)
        )
