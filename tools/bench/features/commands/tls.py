"""tools/bench/measure tls: the cost of TLS on data connections, as a table."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.bench.paths import choose_path
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output

from bench.features.commands.figures import (
    RunsOption,
    SecondsOption,
    ThroughOption,
    both_sides,
    print_figures,
)
from bench.features.tls import measure


def run(
    runs: RunsOption = 3,
    seconds: SecondsOption = 5.0,
    through: ThroughOption = None,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a 4k rate is below 0.4 of plain.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Measure what TLS for data and replication costs.

    It creates two clusters of three chunkservers, one with data TLS, and removes them.
    """
    output, path = Output(json), choose_path(through)
    figures = measure(output, path, runs, seconds)
    title = f"Medians of {runs} runs; fio through {path}"
    data = {"path": str(path), "seconds": seconds}
    print_figures(output, title, figures, data, ("#TLS", "#plain"), both_sides, check=check)
