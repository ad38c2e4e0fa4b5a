"""curve snapshot schedule VOLUME --every INTERVAL --keep N."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated

import typer

from curve_py.cli.backup.options import EncryptOption, NoEncryptionOption
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import schedule_fields, schedule_text
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.client import Cluster, ScheduleInfo


@verb(repeatable=True, refuses_increments=True)
def run(
    volume: Annotated[str, Completes.VOLUME],
    every: Annotated[
        str,
        typer.Option(metavar="T", help="Like 15m, 1h or 7d.", show_default=False),
        ReadAs.DURATION,
    ],
    keep: Annotated[int, typer.Option(help="Number of its snapshots to keep.", show_default=False)],
    name: Annotated[
        str, typer.Option("--name", help="Name of the schedule; by default its interval.")
    ] = "",
    backup_to: Annotated[
        str,
        typer.Option(metavar="URL", help="Also back each snapshot up to this repository."),
        Completes.REPOSITORY,
    ] = "",
    keep_backups: Annotated[
        int | None,
        typer.Option(
            help="Number of its backups to keep; by default --keep, and no fewer than before.",
            show_default=False,
        ),
    ] = None,
    key_file: EncryptOption = None,
    rate: Annotated[
        str | None,
        typer.Option(metavar="S", help="Rate limit, like 50MiB/s; 0: none.", show_default=False),
        ReadAs.RATE,
    ] = None,
    no_backup: Annotated[
        bool, typer.Option("--no-backup", help="Stop backing up the schedule's snapshots.")
    ] = False,
    no_encryption: NoEncryptionOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Have the cluster take snapshots of a volume at an interval, and delete the oldest.

    A volume may have several schedules. One with the same name is replaced, but keeps its backups,
    their encryption and their rate. A schedule deletes only the snapshots and backups that it has
    created.
    """
    with Cluster.connect(dir) as cluster:
        before = cluster.snapshots().schedules(volume)
        schedules = cluster.snapshots().schedule(
            volume,
            every,
            keep,
            name=name,
            backup_to=backup_to,
            keep_backups=keep_backups,
            key_file=key_file,
            rate=rate,
            no_backup=no_backup,
            no_encryption=no_encryption,
        )
    for each in filter(None, (schedule.deletions for schedule in schedules)):
        Output(json).warn(f"Warning: {each.warning}")
    Output(json).result(
        {
            "schedules": [schedule_fields(volume, each) for each in schedules],
            "changed": _settings(schedules) != _settings(before),
        },
        f"Volume '{volume}' has these schedules:",
        *(f"  {schedule_text(each)}" for each in schedules),
    )


def _settings(schedules: Iterable[ScheduleInfo]) -> set[object]:
    """Without what changes by itself."""
    return {
        (
            each.name,
            each.every_seconds,
            each.keep,
            each.backup and replace(each.backup, backed_up_at_ms=0),
        )
        for each in schedules
    }
