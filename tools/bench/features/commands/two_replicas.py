"""tools/bench/measure two-replicas: the pauses and the gain of two replicas, as a table."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from enum import StrEnum
from functools import partial
from typing import Annotated

import typer

from curve_py.bench.network import Network
from curve_py.bench.paths import choose_path
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.parsing.sizes import parse_size

from bench.features.commands.figures import (
    CheckOption,
    RunsOption,
    SecondsOption,
    ThroughOption,
    print_figures,
)
from bench.features.everyday.rounds import Options
from bench.features.targets import Figure
from bench.features.two_replicas import TwoReplicas


class Part(StrEnum):
    PAUSES = "pauses"
    COPIES = "copies"
    WRITES = "writes"


def run(
    only: Annotated[Part | None, typer.Option(help="Measure only this.")] = None,
    runs: RunsOption = 3,
    seconds: SecondsOption = 15.0,
    copysets: Annotated[
        int, typer.Option(min=1, max=4096, help="Copysets of the pool whose host dies.")
    ] = 1024,
    volume_size: Annotated[str, typer.Option(help="Size of the volume that fio writes.")] = "1GiB",
    through: ThroughOption = None,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure a pool of two replicas that goes on with one.

    It creates clusters in a private network, and removes them. It needs root.
    """
    output, path = Output(json), choose_path(through)
    options = Options(output, runs, seconds, parse_size(volume_size), 0, None)
    bench = TwoReplicas(options, Network(), path)
    parts: dict[Part, Callable[[], Iterator[Figure]]] = {
        Part.PAUSES: partial(bench.pauses, copysets),
        Part.COPIES: bench.copies,
        Part.WRITES: bench.writes,
    }
    figures = [each for part in ([only] if only else Part) for each in parts[part]()]
    data = {"path": str(path), "copysets": copysets}
    print_figures(output, f"Medians of {runs} runs; fio through {path}", figures, data, check=check)
