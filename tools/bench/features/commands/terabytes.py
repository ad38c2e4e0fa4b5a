"""tools/bench/measure terabytes: how a full store of 100 GiB and of 1 TiB behaves, as a table."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.types import CHUNK_BYTES
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

from bench.features.commands.figures import CheckOption, print_figures
from bench.features.targets import Figure
from bench.features.terabytes import SMALL_BYTES, Plan, measure

_SIZES = ("100GiB", "1TiB")
_VOLUME_BYTES_MAX = 12 * 1024**4  # its sparse file still fits ext4


def run(
    volume_size: Annotated[
        list[str] | None,
        typer.Option(
            metavar="S",
            help="Size of the full volume, from 2GiB to 12TiB. Repeat it for several. Default: "
            "100GiB and 1TiB.",
            show_default=False,
        ),
    ] = None,
    writes: Annotated[
        int, typer.Option(min=1000, max=100_000_000, help="Random I/Os in each measurement.")
    ] = 500_000,
    replicas: Annotated[
        int,
        typer.Option(min=1, max=3, help="Stores. A single one keeps all checksums in memory."),
    ] = 1,
    default_wal: Annotated[
        bool, typer.Option("--default-wal", help="Use the WAL of such a store instead of 1GiB.")
    ] = False,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure a chunkserver whose store is large and full, on a sparse device.

    It creates a cluster for each size and removes it. It needs root.
    """
    sizes = [_volume_bytes(text) for text in volume_size or _SIZES]
    output = Output(json)
    plans = [Plan(size, writes, replicas, default_wal) for size in sizes]
    figures = [figure for plan in plans for figure in measure(output, plan)]
    title = f"One run of {writes} writes at depth 32 for each size"
    data = {"writes": writes, "replicas": replicas, "default_wal": default_wal}
    print_figures(output, title, figures, data, ["volume"], _size_cell, check=check)


def _volume_bytes(text: str) -> int:
    size = parse_size(text) // CHUNK_BYTES * CHUNK_BYTES
    if not SMALL_BYTES <= size <= _VOLUME_BYTES_MAX:
        raise InvalidError(
            f"A full volume of {format_size(parse_size(text))} cannot be measured.",
            f"Give a --volume-size from {format_size(SMALL_BYTES)} to "
            f"{format_size(_VOLUME_BYTES_MAX)}.",
        )
    return size


def _size_cell(figure: Figure) -> list[str]:
    return [format_size(figure.fields["volume_bytes"])]
