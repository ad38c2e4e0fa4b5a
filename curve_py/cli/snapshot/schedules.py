"""curve snapshot schedules [VOLUME]."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import plan_text, schedule_fields, time_text
from curve_py.client import Cluster
from curve_py.parsing.durations import format_duration


def run(
    volume: Annotated[
        str, typer.Argument(help="List only this volume's schedules."), Completes.VOLUME
    ] = "",
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List snapshot schedules, with their next run and their last failure."""
    with Cluster.connect(dir) as cluster:
        volumes = [cluster.volumes().get(volume)] if volume else cluster.volumes().list()
        found = [(each.name, schedule) for each in volumes for schedule in each.schedules]
    Output(json, wide).table(
        {"schedules": [schedule_fields(name, schedule) for name, schedule in found]},
        ("volume", "schedule", "#every", "#keep", "next", "last failure", "backups"),
        [
            (
                name,
                schedule.name,
                format_duration(schedule.every_seconds),
                schedule.keep,
                time_text(schedule.next_at_ms),
                schedule.failure or "-",
                plan_text(schedule.backup) if schedule.backup else "-",
            )
            for name, schedule in found
        ],
        empty=command_text(
            "There are no schedules; add one with `curve snapshot schedule {} --every 1h --keep "
            "24`.",
            volume or "VOLUME",
        ),
    )
