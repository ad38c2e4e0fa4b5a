"""curve gateway list."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.base.chart import by_place
from curve_py.cli.gateway.fields import (
    export_fields,
    state_text,
)
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.parsing.sizes import format_size


def run(
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the gateways and their exports."""
    output = Output(json, wide)
    with Cluster.connect(dir) as cluster:
        listed = cluster.gateways().list()
    output.table(
        {
            "gateways": [asdict(gateway) for gateway in listed.gateways],
            "exports": [export_fields(export) for export in listed.exports],
        },
        ("gateway", "address", "state", "#exports", "#active", "version"),
        [
            (g.name, g.address, g.state, g.export_count, g.active_count, g.version or "-")
            for g in listed.gateways
        ],
        empty="There are no gateways; "
        + by_place(
            "run `curve join --gateway` on a host.", "set the chart's value gateways.enabled."
        ),
    )
    if json:
        return
    output.table(
        {},
        ("volume", "#size", "state", "gateways", "+#hosts", "#connected"),
        [
            (
                export.name,
                format_size(export.size_bytes),
                state_text(export),
                ", ".join(f"{path.gateway} ({path.state})" for path in export.paths) or "-",
                "any" if export.any_host else len(export.hosts),
                len({host for path in export.paths for host in path.connected_hosts}),
            )
            for export in listed.exports
        ],
        empty="There are no exports; create one with `curve gateway export VOLUME`.",
    )
    output.result({}, *(f"{e.name}: {e.problem}" for e in listed.exports if e.problem))
