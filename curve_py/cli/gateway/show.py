"""curve gateway show VOLUME."""

from __future__ import annotations

from typing import Annotated

from curve_py.cli.completion import Completes
from curve_py.cli.gateway.fields import (
    VolumeArgument,
    connect_lines,
    export_fields,
    state_text,
)
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.tables import PROPERTIES
from curve_py.client import Cluster, ExportHostInfo
from curve_py.parsing.sizes import format_size


def run(
    volume: Annotated[VolumeArgument, Completes.EXPORT],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one export: its gateways, its hosts and the commands that connect to it."""
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        export = cluster.gateways().get(volume)
    rows = [
        ("volume", export.name),
        ("NQN", export.nqn),
        ("size", format_size(export.size_bytes) + (", read-only" if export.read_only else "")),
        ("state", state_text(export)),
        ("problem", export.problem),
        ("failovers", str(export.failovers)),
        ("host", "any" if export.any_host else ""),
        *(("host", _host_text(host)) for host in export.hosts),
    ]
    for path in export.paths:
        rows.append(("gateway", f"{path.gateway} at {path.address}, {path.state}"))
        rows.append(("  failure", path.failure))
        rows += [("  connected", nqn) for nqn in path.connected_hosts]
    rows = [(key, value) for key, value in rows if value]
    output.table({"export": export_fields(export)}, PROPERTIES, rows)
    if not json:
        output.result({}, *connect_lines(export))


def _host_text(host: ExportHostInfo) -> str:
    parts = [host.nqn]
    if host.node_id:
        parts.append(f"node {host.node_id}")
    if host.read_only:
        parts.append("read-only")
    if host.private:
        parts.append("private")
    if host.has_key:
        parts.append("host key")
    if host.has_controller_key:
        parts.append("controller key")
    return ", ".join(filter(None, parts))
