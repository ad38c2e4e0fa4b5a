"""tools/bench/measure rebuild: how fast a lost chunkserver is replaced, as a table."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated, Any

import typer

from curve_py.bench.network import delayed_network
from curve_py.bench.verdict import KEPT_WORDS
from curve_py.cli.options import JsonOption, seconds_option
from curve_py.cli.output import Output
from curve_py.parsing.sizes import format_size, parse_size

from bench.features.rebuild import (
    CHUNKSERVERS,
    LONGEST_MS_MAX,
    PIECE_BYTES,
    REBUILD_MIB_MIN,
    SHARE_MIN,
    limits_kept,
    run_once,
    summarise,
)


def run(
    runs: Annotated[int, typer.Option(min=1, help="Runs, each with a new cluster.")] = 3,
    data: Annotated[str, typer.Option(help="Data to write before the kill, like 2GiB.")] = "2GiB",
    seconds: Annotated[
        float,
        seconds_option(meaning="Time to measure before the kill.", least=1),
    ] = 10.0,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with 1 when a median misses its limit.")
    ] = False,
    round_trip: Annotated[
        float | None,
        seconds_option(
            "--round-trip",
            meaning="Give each chunkserver a host in a private network with this round trip, like "
            "1ms. It needs root.",
        ),
    ] = None,
    json: JsonOption = False,
) -> None:
    """Measure how fast lost replicas are rebuilt, and how that slows clients.

    Every run makes a cluster of four chunkservers and removes it.
    """
    output = Output(json)
    pieces = max(parse_size(data) // PIECE_BYTES, 1)
    done = []
    with delayed_network(CHUNKSERVERS, round_trip) as network:
        for number in range(runs):
            one = run_once(output, pieces, seconds, network)
            done.append(one)
            output.note(
                f"run {number + 1} of {runs}: {one.rebuilt_mib:.0f} MiB in "
                f"{one.rebuild_seconds:.1f} s, clients at {100 * one.share:.0f} % of "
                f"{one.before_iops:.0f} I/Os per second, longest I/O {one.longest_ms:.0f} ms"
            )
    figures = summarise(done)
    output.table(
        {"runs": [asdict(r) for r in done], "data_bytes": pieces * PIECE_BYTES, **figures},
        ("figure", "#median", "limit"),
        _rows(figures),
        title=f"One of four chunkservers killed for good, {format_size(pieces * PIECE_BYTES)} of "
        f"data, medians of {runs} runs",
    )
    broken = any(r.errors or r.wrong for r in done)
    if broken or (check and not figures["kept"]):
        raise typer.Exit(1)


def _rows(figures: dict[str, Any]) -> list[tuple[str, str, str]]:
    kept = limits_kept(figures)

    def limited(title: str, name: str, figure: str, limit: str) -> tuple[str, str, str]:
        return title, figure, f"{limit}: {KEPT_WORDS[kept[name]]}"

    return [
        ("noticed after", f"{figures['noticed_seconds']:.1f} s", ""),
        ("rebuilt", f"{figures['rebuilt_mib']:.0f} MiB", ""),
        ("full replication after", f"{figures['rebuild_seconds']:.1f} s more", ""),
        limited(
            "rate of rebuilding",
            "rebuild_mib_per_second",
            f"{figures['rebuild_mib_per_second']:.0f} MiB/s",
            f"at least {REBUILD_MIB_MIN:.0f} MiB/s",
        ),
        ("client I/Os per second before", f"{figures['before_iops']:.0f}", ""),
        ("with one dead, not yet noticed", f"{figures['degraded_iops']:.0f}", ""),
        ("client I/Os per second meanwhile", f"{figures['rebuild_iops']:.0f}", ""),
        limited(
            "share",
            "share",
            f"{100 * figures['share']:.0f} %",
            f"at least {100 * SHARE_MIN:.0f} %",
        ),
        ("longest I/O before", f"{figures['longest_before_ms']:.0f} ms", ""),
        ("longest I/O, first second", f"{figures['first_longest_ms']:.0f} ms", ""),
        limited(
            "longest I/O afterwards",
            "longest_ms",
            f"{figures['longest_ms']:.0f} ms",
            f"below {LONGEST_MS_MAX:.0f} ms",
        ),
        ("I/O errors", str(figures["errors"]), "none"),
        ("stale or lost", str(figures["wrong"]), "none"),
    ]
