"""tools/bench/measure qos: the accuracy, cost and benefit of I/O limits, as a table."""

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
from bench.features.qos import measure


def run(
    runs: RunsOption = 3,
    seconds: SecondsOption = 2.0,
    through: ThroughOption = None,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a rate is over 5 % off its limit.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Measure how exactly I/O limits hold, and how they protect a quiet volume.

    It creates a cluster of three chunkservers and removes it.
    """
    output, path = Output(json), choose_path(through)
    figures = measure(output, path, runs, seconds)
    title = f"Medians of {runs} runs; fio through {path}"
    data = {"path": str(path), "seconds": seconds}
    print_figures(output, title, figures, data, ("#measured", "#baseline"), both_sides, check=check)
