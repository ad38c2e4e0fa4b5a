"""tools/bench/measure mirror: the lag, the cost of rounds and the time of promotions."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

from bench.features.commands.figures import CheckOption, print_figures


def run(
    size: Annotated[str, typer.Option(metavar="S", help="The small volume's size.")] = "256MiB",
    rounds: Annotated[int, typer.Option(min=10, max=10_000, help="Rounds to count.")] = 500,
    intervals: Annotated[
        int, typer.Option(min=1, max=360, help="Intervals of 10 s in which to measure lag.")
    ] = 6,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure a mirror's lag, the cost of its rounds, and promotions.

    It creates two clusters and starts the minio from PATH, and removes them all.
    """
    from bench.features import mirror  # boto3 would delay --help

    size_bytes = parse_size(size) // mirror.PIECE_BYTES * mirror.PIECE_BYTES
    if size_bytes < mirror.VOLUME_BYTES_MIN:
        raise InvalidError(f"The volume needs at least {format_size(mirror.VOLUME_BYTES_MIN)}.")
    output = Output(json)
    samples = mirror.measure(output, size_bytes, intervals, rounds)
    title = f"Small: {format_size(size_bytes)}. Large: {format_size(mirror.LARGE_BYTES)}, thin"
    print_figures(output, title, mirror.figures(samples), {"samples": asdict(samples)}, check=check)
