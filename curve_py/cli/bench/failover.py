"""curve bench failover: the longest I/O when a chunkserver is killed or stopped, as a table."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path
from typing import Annotated

import typer

from curve_py.base.signals import ended_in_order
from curve_py.bench.failover import SCENARIOS, STORE_BYTES, Bench, figures
from curve_py.bench.temporary import temporary_cluster
from curve_py.bench.verdict import KEPT_WORDS
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import ENV_SECRET
from curve_py.local.cluster import LocalCluster


@ended_in_order()
def run(
    dir: Annotated[  # noqa: A002
        Path | None,
        typer.Option(
            "--dir",
            metavar="D",
            help="Cluster to use; by default a new one that is removed afterwards.",
            show_default=False,
        ),
    ] = None,
    runs: Annotated[int, typer.Option(min=1, help="Runs of each scenario.")] = 5,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a median misses its limit.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Measure how long I/O waits when a chunkserver is killed or stopped.

    Never run it on a cluster that somebody needs: its chunkservers are killed.
    """
    if not dir:  # a new cluster has a secret of its own, also for the child processes
        os.environ.pop(ENV_SECRET, None)
    output = Output(json)
    given = contextlib.nullcontext(LocalCluster(ClusterDirectory(dir))) if dir else None
    with given or temporary_cluster(output, 3, STORE_BYTES) as local:
        bench = Bench(local, output)
        results = {scenario.name: bench.measure(scenario, runs) for scenario in SCENARIOS}
    rows = [figures(scenario, results[scenario.name]) for scenario in SCENARIOS]
    output.table(
        {"runs": runs, "scenarios": rows},
        ("fault", "#longest write", "#longest read", "#mean", "#errors", "#stale reads", "limit"),
        [
            (
                row["title"],
                f"{row['longest_ms']:.0f} ms",
                f"{row['longest_read_ms']:.0f} ms",
                f"{row['mean_ms']:.2f} ms",
                row["errors"],
                row["stale_reads"],
                f"{row['limit_ms']:.0f} ms: {KEPT_WORDS[row['kept']]}" if row["limit_ms"] else "",
            )
            for row in rows
        ],
        title=f"4k random writes at depth 1, medians of {runs} runs",
    )
    broken = [row["title"] for row in rows if row["errors"] or row["stale_reads"]]
    late = [row["title"] for row in rows if not row["kept"]]
    if broken or (check and late):
        raise typer.Exit(1)
