"""curve bench qos: the accuracy, cost and benefit of I/O limits, as a table."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.bench.ending import ended_in_order
from curve_py.bench.paths import choose_path
from curve_py.bench.qos import Figure, measure
from curve_py.bench.suites import IoPath
from curve_py.cli.options import JsonOption, finite_seconds
from curve_py.cli.output import Output


@ended_in_order()
def run(
    runs: Annotated[int, typer.Option(min=1, max=50, help="Runs of each measurement.")] = 3,
    seconds: Annotated[
        float, typer.Option(min=1, callback=finite_seconds, help="Length of each run of fio.")
    ] = 2.0,
    through: Annotated[
        IoPath | None,
        typer.Option(
            metavar="engine|nbd|device|nvme",
            help="The path from fio to the volumes, as for `curve bench run`.",
            show_default=False,
        ),
    ] = None,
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
    output.table(
        {"path": str(path), "seconds": seconds, "figures": [asdict(each) for each in figures]},
        ("figure", "#measured", "#baseline", "#ratio", "within 5 %"),
        [_row(figure) for figure in figures],
        title=f"Medians of {runs} runs; fio through {path}",
    )
    if check and any(figure.kept is False for figure in figures):
        raise typer.Exit(1)


def _row(figure: Figure) -> tuple[str, ...]:
    return (
        figure.title,
        f"{figure.measured:.1f} {figure.unit}",
        f"{figure.baseline:.1f} {figure.unit}",
        f"{figure.measured / figure.baseline:.3f} x",
        {True: "kept", False: "MISSED", None: ""}[figure.kept],
    )
