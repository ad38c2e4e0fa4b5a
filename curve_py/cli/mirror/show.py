"""curve mirror show NAME."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict

from curve_py.cli.mirror.fields import (
    MirrorArgument,
    data_text,
    trouble_lines,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.tables import PROPERTIES
from curve_py.client import Cluster, MirrorInfo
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
    Output(json).table({"mirror": asdict(mirror)}, PROPERTIES, list(_rows(mirror)))


def _rows(mirror: MirrorInfo) -> Iterator[tuple[str, object]]:
    yield "name", mirror.name
    yield "role", mirror.role
    yield "state", mirror.state
    for line in trouble_lines(mirror):
        yield "note", line
    for line in mirror.missing:
        yield "missing", line
    peer = f"{mirror.peer_role}, in cluster '{mirror.peer_cluster}'" if mirror.peer_role else "-"
    yield "other side", peer
    yield "repository", f"{mirror.url}, encrypted" if mirror.encrypted else mirror.url
    yield "every", format_duration(mirror.every_seconds)
    yield "standby's data", data_text(mirror.synced_at_ms)
    last_round = f"{mirror.round}, of {data_text(mirror.round_at_ms)}" if mirror.round else "-"
    yield "last round", last_round
    if mirror.is_busy:
        yield "under way", f"{format_size(mirror.done_bytes)} of {format_size(mirror.size_bytes)}"
    for member in mirror.volumes:
        kind = "share" if member.is_share else "volume"
        yield kind, f"{member.name}, {format_size(member.size_bytes)}"
    for name in mirror.former:
        yield "former member", name
