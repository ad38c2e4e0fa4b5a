"""tools/bench/measure everyday: the speed of a block device in ordinary situations, as a table."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

from bench.features.commands.figures import CheckOption, RunsOption, SecondsOption, print_figures
from bench.features.everyday.rounds import Options
from bench.features.everyday.rows import DEFAULT_ROWS, ROWS, measure
from bench.features.targets import Figure

_VOLUME_STEP_BYTES = 128 * 1024**2  # The rows divide the size into parts of whole MiB.
_VOLUME_BYTES_MAX = 4 * 1024**3  # An eighth of it must fit into the small stores.


def run(
    rows: Annotated[
        list[str] | None,
        typer.Argument(metavar="ROW...", help=f"{', '.join(ROWS)}. Default: the first seven."),
    ] = None,
    against: Annotated[
        Path | None, typer.Option(metavar="CHECKOUT", help="A built checkout of a release.")
    ] = None,
    runs: RunsOption = 5,
    seconds: SecondsOption = 2.0,
    volume_size: Annotated[
        str, typer.Option(metavar="S", help="Size of the largest volumes. Others have an eighth.")
    ] = "2GiB",
    attachments: Annotated[int, typer.Option(min=1, help="Idle attachments.")] = 1000,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure a block device in ordinary situations, each beside its baseline.

    It needs root. It creates its clusters and removes them.
    """
    volume_bytes = parse_size(volume_size)
    if volume_bytes % _VOLUME_STEP_BYTES or not 0 < volume_bytes <= _VOLUME_BYTES_MAX:
        raise InvalidError(
            f"--volume-size must be a multiple of {format_size(_VOLUME_STEP_BYTES)}, "
            f"and at most {format_size(_VOLUME_BYTES_MAX)}."
        )
    output = Output(json)
    options = Options(output, runs, seconds, volume_bytes, attachments, against)
    results = measure(options, rows or DEFAULT_ROWS)
    for error in results.errors:
        output.warn(error)
    title = f"Medians of {runs} rounds. The result of a latency is the baseline divided by it."
    data = {"seconds": seconds, "volume_bytes": volume_bytes, "errors": results.errors}
    columns = "#measured", "#baseline", "#range", "#goal"
    print_figures(output, title, results.figures, data, columns, _cells, check=check)
    if results.errors:
        raise typer.Exit(1)


def _cells(figure: Figure) -> list[str]:
    fields = figure.fields
    sides = [f"{fields[side]:.0f} {fields['measured_unit']}" for side in ("measured", "baseline")]
    goal = "" if fields["goal"] is None else f"{fields['goal']:g} x"
    return [*sides, f"{fields['lowest']:.2f} to {fields['highest']:.2f}", goal]
