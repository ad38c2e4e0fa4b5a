"""The options that the benchmarks share, and the table of their figures."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Annotated

import typer

from curve_py.bench.suites import IoPath
from curve_py.bench.verdict import VERDICT_COLUMNS
from curve_py.cli.options import seconds_option
from curve_py.cli.output import Output

from bench.features.targets import Figure

CheckOption = Annotated[
    bool, typer.Option("--check", help="Exit with 1 when a figure misses its limit.")
]
RunsOption = Annotated[int, typer.Option(min=1, max=50, help="Runs of each measurement.")]
SecondsOption = Annotated[float, seconds_option(meaning="Length of each run of fio.", least=1)]
ThroughOption = Annotated[
    IoPath | None,
    typer.Option(
        metavar="engine|nbd|device|nvme",
        help="The path from fio to the volumes, as for `curve bench run`.",
        show_default=False,
    ),
]


def print_figures(
    output: Output,
    title: str,
    figures: Sequence[Figure],
    data: Mapping[str, object],
    columns: Sequence[str] = (),
    cells: Callable[[Figure], Sequence[str]] = lambda _: (),
    *,
    check: bool,
) -> None:
    """`data` completes the JSON, and `cells` fills the benchmark's own `columns`. With `check`,
    the command exits with 1 if a figure misses its limit.
    """

    def row(figure: Figure) -> tuple[str, ...]:
        value = figure.verdict.value or 0
        result = f"{value:.{0 if value >= 100 else 2}f} {figure.unit}"
        verdict = figure.verdict.cells(lambda bound: f"{bound:g} {figure.unit}")
        return figure.fields["title"], *cells(figure), result, *verdict

    output.table(
        {"figures": [figure.fields for figure in figures], **data},
        ("figure", *columns, "#result", *VERDICT_COLUMNS),
        [row(figure) for figure in figures],
        title=title,
    )
    if check and any(figure.verdict.kept is False for figure in figures):
        raise typer.Exit(1)


def both_sides(figure: Figure) -> list[str]:
    """The cells of the two medians. Those behind a figure in "x" are rates."""
    unit = "IOPS" if figure.fields["unit"] == "x" else figure.fields["unit"]
    return [f"{figure.fields[side]:.1f} {unit}" for side in ("measured", "baseline")]
