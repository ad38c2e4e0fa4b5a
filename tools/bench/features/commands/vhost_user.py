"""tools/bench/measure vhost-user: vhost-user beside NBD and the fio engine, as a table."""

from __future__ import annotations

from typing import Annotated

from curve_py.cli.options import JsonOption, seconds_option
from curve_py.cli.output import Output

from bench.features.commands.figures import CheckOption, RunsOption, both_sides, print_figures
from bench.features.vhost_user import measure


def run(
    runs: RunsOption = 3,
    seconds: Annotated[float, seconds_option(meaning="Rough length of each run.", least=1)] = 3.0,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Compare a vhost-user export with NBD and with the fio engine.

    It creates a cluster of three chunkservers, and removes it. It needs a qemu-img with libblkio.
    """
    output = Output(json)
    figures = measure(output, runs, seconds)
    title, columns = f"Medians of {runs} runs", ("#vhost-user", "#baseline")
    print_figures(output, title, figures, {"seconds": seconds}, columns, both_sides, check=check)
