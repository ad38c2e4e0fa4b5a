"""tools/bench/measure year: a cluster as it is after a year, beside a fresh one, as a table."""

from __future__ import annotations

import time
from dataclasses import asdict
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from curve_py.bench.paths import choose_path
from curve_py.bench.suites import IoPath
from curve_py.cli.options import JsonOption, seconds_option
from curve_py.cli.output import Output
from curve_py.errors import InvalidError

from bench.features.commands.figures import (
    CheckOption,
    RunsOption,
    SecondsOption,
    both_sides,
    print_figures,
)
from bench.features.targets import Figure
from bench.features.year import control, data
from bench.features.year.clusters import aged_cluster, fresh_cluster, kept_shape
from bench.features.year.volumes import VOLUME_BYTES, Shape


class Part(StrEnum):
    DATA = "data"
    CONTROL = "control"


def run(
    only: Annotated[Part | None, typer.Option(help="Measure only this part.")] = None,
    volumes: Annotated[int, typer.Option(min=1, help="Attached volumes.")] = 1000,
    busy: Annotated[int, typer.Option(min=1, max=120, help="Those of them with I/O.")] = 100,
    snapshots: Annotated[
        int, typer.Option(min=0, max=200, help="Snapshots of each busy volume.")
    ] = 30,
    depth: Annotated[int, typer.Option(min=2, max=128, help="Requests in flight in all.")] = 100,
    runs: RunsOption = 3,
    seconds: SecondsOption = 4.0,
    keep: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            help="Leave the aged cluster in DIR, stopped. If DIR has one, use it with its sizes.",
        ),
    ] = None,
    hold: Annotated[
        float | None,
        seconds_option(
            "--hold", meaning="Measure nothing, and keep the aged cluster attached for this long."
        ),
    ] = None,
    check: CheckOption = False,
    json: JsonOption = False,
) -> None:
    """Measure I/O and the control plane of a cluster as it is after a year, beside a fresh one.

    It creates two clusters of three chunkservers, one after the other, and needs root.
    """
    if busy > volumes:
        raise InvalidError(f"{busy} of {volumes} volumes cannot be busy.", "Give a smaller --busy.")
    output = Output(json)
    choose_path(IoPath.DEVICE)
    shape = (keep and kept_shape(keep)) or Shape(volumes, busy, snapshots)
    load = data.Load(shape.busy * VOLUME_BYTES, depth, runs, seconds)
    if hold is not None:
        with aged_cluster(output, shape, keep) as aged:
            output.note(f"{aged.system.directory} is ready, with devices {' '.join(aged.devices)}")
            time.sleep(hold)
        return
    figures, full_share = _measure(output, shape, load, keep, only)
    title = (
        f"{shape.volumes} attached volumes, {shape.busy} of them busy below {shape.snapshots} "
        f"snapshots, {100 * full_share:.0f} % full; medians of {runs} runs"
    )
    details = {**asdict(shape), "full_share": full_share, "depth": depth, "seconds": seconds}
    columns = "#aged", "#fresh", "#aged CPU", "#fresh CPU"
    print_figures(output, title, figures, details, columns, _cells, check=check)


def _measure(
    output: Output, shape: Shape, load: data.Load, keep: Path | None, only: Part | None
) -> tuple[list[Figure], float]:
    """Also returns how full the pool was. The control plane goes first, while the stores rest."""
    idle_seconds = load.runs * load.seconds
    output.note("the fresh cluster")
    with fresh_cluster(output, shape) as fresh:
        if only is not Part.DATA:
            fresh_costs = control.measure(output, fresh, load.runs, idle_seconds)
        if only is not Part.CONTROL:
            fresh_runs = data.measure_alone(fresh, load)
    output.note("the aged cluster")
    figures = []
    with aged_cluster(output, shape, keep) as aged:
        status = aged.cluster.status()
        if only is not Part.DATA:
            costs = control.measure(output, aged, load.runs, idle_seconds)
            figures += control.figures(costs, fresh_costs)
        if only is not Part.CONTROL:
            figures += data.figures(data.measure_aged(output, aged, load), fresh_runs)
    return figures, status.used_bytes / status.capacity_bytes


def _cells(figure: Figure) -> list[str]:
    if "cpu_ms" not in figure.fields:
        return [*both_sides(figure), "", ""]
    cpu = [f"{figure.fields[side]:.0f} ms" for side in ("cpu_ms", "baseline_cpu_ms")]
    return [*both_sides(figure), *cpu]
