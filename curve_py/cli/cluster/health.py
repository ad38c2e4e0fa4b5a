"""curve health: one verdict for monitoring programs, with its reasons."""

from __future__ import annotations

import typer

from curve_py.cli.chunkserver.names import Names
from curve_py.cli.cluster.verdict import finding_lines, health_fields
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster, Severity
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.host.lost_addresses import with_lost_addresses
from curve_py.host.operator_notes import with_operator_findings

_EXIT_CODES = {Severity.OK: 0, Severity.WARN: 1, Severity.ERROR: 2}


def run(dir: AnyDirOption = None, json: JsonOption = False) -> None:  # noqa: A002
    """Say OK, WARN or ERROR, with each finding and its remedy; exit with 0, 1 or 2."""
    directory = ClusterDirectory(dir)
    with Cluster.connect(directory.path) as cluster:
        report = with_operator_findings(with_lost_addresses(cluster.health()))
    names = Names(directory)
    lines = [report.health, *finding_lines((*report.findings, *report.notices), names)]
    Output(json).result(health_fields(report, names), *lines)
    raise typer.Exit(_EXIT_CODES[report.health])
