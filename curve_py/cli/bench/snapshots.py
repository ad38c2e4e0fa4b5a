"""curve bench snapshots: what snapshots and clones cost, as a table."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from curve_py.bench.ending import ended_in_order
from curve_py.bench.paths import choose_path
from curve_py.bench.snapshots import VOLUME_BYTES_MIN, measure
from curve_py.bench.suites import IoPath
from curve_py.cli.options import JsonOption, seconds_option
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.sizes import format_size, parse_size


@ended_in_order()
def run(
    runs: Annotated[int, typer.Option(min=1, max=50, help="Runs of each measurement.")] = 3,
    seconds: Annotated[float, seconds_option(meaning="Length of each run of fio.", least=1)] = 3.0,
    volume_size: Annotated[
        str, typer.Option(metavar="S", help="Size of the volumes that fio uses.")
    ] = "1GiB",
    through: Annotated[
        IoPath | None,
        typer.Option(
            metavar="engine|nbd|device|nvme",
            help="The path from fio to the volumes, as for `curve bench run`.",
            show_default=False,
        ),
    ] = None,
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
    output.table(
        {"path": str(path), "volume_bytes": volume_bytes, "seconds": seconds, "figures": figures},
        ("figure", "#with snapshots", "#without", "#result", "must", "goal"),
        [_row(figure) for figure in figures],
        title=f"Medians of {runs} runs; fio at depth 32 through {path}",
    )
    if check and not all(figure["kept"] for figure in figures):
        raise typer.Exit(1)


def _row(figure: dict[str, Any]) -> tuple[str, ...]:
    unit = figure["unit"]
    side, result = ("{:.1f} ms", "{:.1f} ms") if unit == "ms" else ("{:.0f} IOPS", "{:.2f} x")
    return (
        figure["title"],
        side.format(figure["measured"]),
        side.format(figure["baseline"]),
        result.format(figure["value"]),
        f"{figure['must']:g} {unit}: {'kept' if figure['kept'] else 'MISSED'}",
        f"{figure['goal']:g} {unit}: {'reached' if figure['reached'] else 'not reached'}",
    )
