"""curve bench device-settings: read-ahead, cache mode and file systems, as a table."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.bench.bad_link import delayed_network
from curve_py.bench.device_settings import CHUNKSERVERS, measure
from curve_py.bench.ending import ended_in_order
from curve_py.cli.bench.figures import (
    CheckOption,
    RoundTripOption,
    RunsOption,
    both_sides,
    print_figures,
)
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError
from curve_py.linux.read_ahead import parse_read_ahead
from curve_py.parsing.sizes import parse_size


@ended_in_order()
def run(
    runs: RunsOption = 5,
    data: Annotated[
        str, typer.Option(metavar="SIZE", help="Size of the file. All runs grow with it.")
    ] = "512MiB",
    read_ahead: Annotated[
        str, typer.Option(metavar="SIZE", help="A read-ahead to measure beside the default.")
    ] = "4MiB",
    round_trip: RoundTripOption = None,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure the effect of a device's read-ahead and cache mode.

    It creates a cluster of three chunkservers, and removes it. It needs root.
    """
    output, mib, large_bytes = Output(json), parse_size(data) >> 20, parse_read_ahead(read_ahead)
    if not 16 <= mib <= 64 << 10:
        raise InvalidError(f"--data {data} is out of range.", "Give a size from 16MiB to 64GiB.")
    with delayed_network(CHUNKSERVERS, round_trip) as network:
        figures, kind = measure(output, runs, mib << 20, large_bytes, network)
    print_figures(
        output,
        f"Medians of {runs} runs on a {kind} device",
        figures,
        {"device_type": kind, "data_bytes": mib << 20, "round_trip_seconds": round_trip},
        ("#measured", "#as in 0.3.0"),
        lambda figure: both_sides(figure) if "baseline" in figure.fields else ("", ""),
        check=check,
    )
