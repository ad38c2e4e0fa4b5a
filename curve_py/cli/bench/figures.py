"""The options and the table of the benchmarks that compare medians with a baseline."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.bench.qos import Figure
from curve_py.bench.suites import IoPath
from curve_py.cli.options import seconds_option
from curve_py.cli.output import Output

RunsOption = Annotated[int, typer.Option(min=1, max=50, help="Runs of each measurement.")]
SecondsOption = Annotated[float, seconds_option(meaning="Length of each run of fio.", least=1)]
RoundTripOption = Annotated[
    float | None,
    seconds_option(
        "--round-trip",
        meaning="Give each chunkserver a host in a private network with this round trip, like 1ms. "
        "It needs root.",
    ),
]
ThroughOption = Annotated[
    IoPath | None,
    typer.Option(
        metavar="engine|nbd|device|nvme",
        help="The path from fio to the volumes, as for `curve bench run`.",
        show_default=False,
    ),
]


def print_figures(
    output: Output, figures: Sequence[Figure], columns: Sequence[str], path: IoPath, seconds: float
) -> None:
    output.table(
        {"path": str(path), "seconds": seconds, "figures": [asdict(each) for each in figures]},
        columns,
        [_row(figure) for figure in figures],
        title=f"Medians of {len(figures[0].runs)} runs; fio through {path}",
    )


def _row(figure: Figure) -> tuple[str, ...]:
    return (
        figure.title,
        f"{figure.measured:.1f} {figure.unit}",
        f"{figure.baseline:.1f} {figure.unit}",
        f"{figure.measured / figure.baseline:.3f} x",
        {True: "kept", False: "MISSED", None: ""}[figure.kept],
    )
