"""curve snapshot unschedule VOLUME [SCHEDULE...]."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import schedule_fields
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.parsing.lists import split_list

_SCHEDULE_LIST = repeat.NameForm(f"(policy:)?{repeat.NAME.pattern}", is_list=True)


@verb(repeatable=True)
def run(
    volume: Annotated[str, Completes.VOLUME, repeat.NAME],
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="SCHEDULE...", help="By default all schedules of the volume."),
        _SCHEDULE_LIST,
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Remove snapshot schedules of a volume. Their snapshots stay until you delete them."""
    gone: dict[str, list[str]] = {"removed": [], "schedules": []}
    with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), gone):
        left = cluster.snapshots().schedules(volume)
        before = [each.name for each in left if not each.policy]
        if names and repeat.if_needed():
            names = before = [
                name for name in split_list(names) if any(e.name == name for e in left)
            ]
        if names or before:
            left = cluster.snapshots().unschedule(volume, names or before)
        removed = [name for name in before if all(each.name != name for each in left)]
        lines = [
            f"Schedule '{name}' of '{volume}' is removed; its snapshots stay." for name in removed
        ]
        Output(json).result(
            {
                "removed": removed,
                "schedules": [schedule_fields(volume, each) for each in left],
                "changed": bool(removed),
            },
            *lines or [f"Volume '{volume}' has no schedule to remove."],
            *(f"Policy '{each.policy}' still selects it." for each in left if each.policy),
        )
