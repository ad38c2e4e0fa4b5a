"""curve bench terabytes: how a full store of 100 GiB and of 1 TiB behaves, as a table."""

from __future__ import annotations

from typing import Annotated, Any

import typer

from curve_py.bench.ending import ended_in_order
from curve_py.bench.terabytes import SMALL_BYTES, TARGETS, measure
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.sizes import format_size, parse_size
from curve_py.types import CHUNK_BYTES

_SIZES = ("100GiB", "1TiB")
_VOLUME_BYTES_MAX = 12 * 1024**4  # its sparse file still fits ext4


@ended_in_order()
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
        int, typer.Option(min=1000, max=100_000_000, help="Random writes in each measurement.")
    ] = 500_000,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a figure misses its limit.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Measure a chunkserver whose store is large and full, on a sparse device.

    It creates a cluster of one chunkserver for each size and removes it. It needs root.
    """
    sizes = [_volume_bytes(text) for text in volume_size or _SIZES]
    output = Output(json)
    figures = [
        _figure(size, name, value)
        for size in sizes
        for name, value in measure(output, size, writes).items()
    ]
    output.table(
        {"writes": writes, "figures": figures},
        ("volume", "figure", "#result", "must", "goal"),
        [_row(figure) for figure in figures],
        title=f"One run of {writes} writes at depth 32 for each size",
    )
    if check and any(figure["kept"] is False for figure in figures):
        raise typer.Exit(1)


def _volume_bytes(text: str) -> int:
    size = parse_size(text) // CHUNK_BYTES * CHUNK_BYTES
    if not SMALL_BYTES <= size <= _VOLUME_BYTES_MAX:
        raise InvalidError(
            f"A full volume of {format_size(parse_size(text))} cannot be measured.",
            f"Give a --volume-size from {format_size(SMALL_BYTES)} to "
            f"{format_size(_VOLUME_BYTES_MAX)}.",
        )
    return size


def _figure(volume_bytes: int, name: str, value: float) -> dict[str, Any]:
    target = TARGETS[name]
    return {
        "volume_bytes": volume_bytes,
        "name": name,
        "title": target.title,
        "unit": target.unit,
        "value": value,
        "must": target.must,
        "goal": target.goal,
        "kept": target.meets(value, target.must),
        "reached": target.meets(value, target.goal),
    }


def _row(figure: dict[str, Any]) -> tuple[str, ...]:
    value = figure["value"]
    return (
        format_size(figure["volume_bytes"]),
        figure["title"],
        f"{value:.{0 if value >= 10 else 2}f} {figure['unit']}",
        _verdict(figure["must"], "kept" if figure["kept"] else "MISSED"),
        _verdict(figure["goal"], "reached" if figure["reached"] else "not reached"),
    )


def _verdict(limit: float | None, word: str) -> str:
    return "" if limit is None else f"{limit:g}: {word}"
