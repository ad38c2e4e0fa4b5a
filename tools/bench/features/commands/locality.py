"""tools/bench/measure locality: a pool with locality beside one without, as a table."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.bench.paths import choose_path
from curve_py.cli.options import JsonOption, seconds_option
from curve_py.cli.output import Output

from bench.features.commands.figures import (
    CheckOption,
    RunsOption,
    SecondsOption,
    ThroughOption,
    both_sides,
    print_figures,
)
from bench.features.locality.rows import ROWS, measure
from bench.features.locality.runs import Runs


def run(
    rows: Annotated[
        list[str] | None, typer.Argument(metavar="ROW...", help=f"{', '.join(ROWS)}. Default: all.")
    ] = None,
    runs: RunsOption = 3,
    seconds: SecondsOption = 2.0,
    round_trip: Annotated[
        float, seconds_option("--round-trip", meaning="Round trip between two zones, like 1ms.")
    ] = 0.001,
    through: ThroughOption = None,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure what locality gains between three zones, and what it costs on one host.

    It creates a cluster for each row, and removes it. All rows but one-host need root.
    """
    output, path = Output(json), choose_path(through)
    figures = measure(output, rows or ROWS, Runs(runs, seconds, path), round_trip)
    title = f"Medians of {runs} runs; zones {1000 * round_trip:g} ms apart; fio through {path}"
    data = {"path": str(path), "seconds": seconds, "round_trip_seconds": round_trip}
    print_figures(output, title, figures, data, ("#locality", "#off"), both_sides, check=check)
