"""tools/bench/measure snapshots: what snapshots and clones cost, as a table."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.bench.paths import choose_path
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

from bench.features.commands.figures import (
    RunsOption,
    SecondsOption,
    ThroughOption,
    both_sides,
    print_figures,
)
from bench.features.snapshots import VOLUME_BYTES_MIN, measure


def run(
    runs: RunsOption = 3,
    seconds: SecondsOption = 3.0,
    volume_size: Annotated[
        str, typer.Option(metavar="S", help="Size of the volumes that fio uses.")
    ] = "1GiB",
    through: ThroughOption = None,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a median misses its limit.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Measure what snapshots and clones cost, beside a volume without snapshots.

    It creates a cluster of three chunkservers and removes it.
    """
    volume_bytes = parse_size(volume_size)
    if volume_bytes < VOLUME_BYTES_MIN:
        raise InvalidError(
            f"A volume of {format_size(volume_bytes)} is too small to give each layer a block.",
            f"Give a --volume-size of at least {format_size(VOLUME_BYTES_MIN)}.",
        )
    output, path = Output(json), choose_path(through)
    figures = measure(output, path, volume_bytes, runs, seconds)
    title = f"Medians of {runs} runs; fio at depth 32 through {path}"
    data = {"path": str(path), "volume_bytes": volume_bytes, "seconds": seconds}
    columns = "#with snapshots", "#without"
    print_figures(output, title, figures, data, columns, both_sides, check=check)
