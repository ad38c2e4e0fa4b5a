"""tools/bench/measure gray: the longest I/O when a leader's link or disk goes bad, as a table."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.bench.failover import STORE_BYTES
from curve_py.bench.network import Network
from curve_py.bench.temporary import temporary_cluster
from curve_py.bench.verdict import KEPT_WORDS
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.errors import InvalidError

from bench.features.gray import FAULTS, GrayBench

_NAMES = ", ".join(fault.name for fault in FAULTS)


def run(
    faults: Annotated[
        list[str] | None, typer.Argument(metavar="FAULT...", help=f"{_NAMES}. Default: all.")
    ] = None,
    runs: Annotated[int, typer.Option(min=1, help="Runs of each fault.")] = 3,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a median misses its limit.")
    ] = False,
    json: JsonOption = False,
) -> None:
    """Measure how long I/O suffers when the link or the disk of a leader goes bad.

    It makes its own cluster in a private network, and needs root.
    """
    if unknown := set(faults or ()) - {fault.name for fault in FAULTS}:
        raise InvalidError(f"There is no fault '{min(unknown)}'.", f"Choose from: {_NAMES}.")
    output, network = Output(json), Network()
    with temporary_cluster(output, 3, STORE_BYTES, place=network.place) as local:
        bench = GrayBench(local, network, output)
        rows = [bench.measure(each, runs) for each in FAULTS if not faults or each.name in faults]
    output.table(
        {"runs": runs, "scenarios": rows},
        ("fault of the leader", "#longest pause", "#slow for", "#errors", "#stale reads", "limit"),
        [
            (
                row["title"],
                f"{row['longest_ms']:.0f} ms",
                f"{row['slow_for_ms']:.0f} ms",
                row["errors"],
                row["stale_reads"],
                f"{row['limit_ms']:.0f} ms: {KEPT_WORDS[row['kept']]}",
            )
            for row in rows
        ],
        title=f"4k random reads and writes at depth 1, medians of {runs} runs",
    )
    if any(row["errors"] or row["stale_reads"] or (check and not row["kept"]) for row in rows):
        raise typer.Exit(1)
