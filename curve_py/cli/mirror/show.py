"""curve mirror show NAME."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.cli.mirror.fields import (
    MirrorArgument,
    data_text,
    trouble_lines,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.tables import PROPERTIES
from curve_py.client import Cluster
from curve_py.parsing.durations import format_duration
from curve_py.parsing.sizes import format_size


def run(
    name: MirrorArgument,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show a mirror, its volumes, and what it waits for."""
    with Cluster.connect(dir) as cluster:
        mirror = cluster.mirrors().get(name)
    peer = f"{mirror.peer_role}, in cluster '{mirror.peer_cluster}'" if mirror.peer_role else "-"
    under_way = f"{format_size(mirror.done_bytes)} of {format_size(mirror.size_bytes)}"
    Output(json).table(
        {"mirror": asdict(mirror)},
        PROPERTIES,
        [
            ("name", mirror.name),
            ("role", mirror.role),
            ("state", mirror.state),
            *(("note", line) for line in trouble_lines(mirror)),
            *(("missing", line) for line in mirror.missing),
            ("other side", peer),
            ("repository", mirror.url + ", encrypted" * mirror.encrypted),
            ("every", format_duration(mirror.every_seconds)),
            ("standby's data", data_text(mirror.synced_at_ms)),
            (
                "last round",
                f"{mirror.round}, of {data_text(mirror.round_at_ms)}" * bool(mirror.round) or "-",
            ),
            *[("under way", under_way)] * mirror.is_busy,
            *(
                (
                    "share" if each.is_share else "volume",
                    f"{each.name}, {format_size(each.size_bytes)}",
                )
                for each in mirror.volumes
            ),
            *(("former member", each) for each in mirror.former),
        ],
    )
