"""curve share list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import LabelFilter, PoolFilter, selection
from curve_py.cli.share.fields import share_fields, state_text, used_text
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size


def run(
    pool: PoolFilter = "",
    label: LabelFilter = None,
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the shares and the share servers."""
    output = Output(json, wide)
    with Cluster.connect(dir) as cluster:
        listed = cluster.shares().list()
        shares = selection(cluster, pool, label).of(listed.shares)
    output.table(
        {
            "shares": [share_fields(share) for share in shares],
            "servers": [asdict(server) for server in listed.servers],
        },
        ("name", "#size", "#used", "state", "server", "+#port", "#clients", "+#directories"),
        [
            (
                share.name,
                format_size(share.size_bytes),
                used_text(share),
                state_text(share),
                share.server or "-",
                share.port,
                share.client_count,
                share.directory_count,
            )
            for share in shares
        ],
        empty="No share matches."
        if pool or label
        else "There are no shares; create one with `curve share create NAME SIZE`.",
    )
    if json:
        return
    output.table(
        {},
        ("share server", "address", "state", "#shares", "version"),
        [(s.node_id, s.address, s.state, s.share_count, s.version) for s in listed.servers],
        empty="No share server runs.",
    )
    output.result({}, *(f"{s.name}: {s.problem}" for s in shares if s.problem))
