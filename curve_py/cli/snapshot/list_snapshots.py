"""curve snapshot list [VOLUME]."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.selection import LabelFilter, PoolFilter, selection
from curve_py.cli.snapshot.fields import freed_text, receivers_text, snapshot_fields, time_text
from curve_py.client import Cluster, SnapshotInfo
from curve_py.parsing.sizes import format_size
from curve_py.rules.data_loss import LOST_HEALTH


def run(
    volume: Annotated[
        str, typer.Argument(help="List only this volume's snapshots."), Completes.VOLUME
    ] = "",
    group: Annotated[str, typer.Option(metavar="NAME", help="List only this group.")] = "",
    pool: PoolFilter = "",
    label: LabelFilter = None,
    wide: WideOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List snapshots, oldest first, with the space that deleting each would free on one replica."""
    with Cluster.connect(dir) as cluster:
        wanted = selection(cluster, pool, label)
        found = wanted.of(cluster.snapshots().list(volume, group=group, with_space=True))
        if volume and not found and "@" not in volume:
            cluster.volumes().get(volume)  # a mistyped name is an error, not an empty list
    output = Output(json, wide)
    wanted_text = "such snapshots" if volume or group or pool or label else "snapshots"
    output.table(
        {"snapshots": map(snapshot_fields, found)},
        ("name", "taken", "+#size", "#deleting frees", "+#clones", "notes"),
        (
            (
                snapshot.name,
                time_text(snapshot.created_at_ms),
                format_size(snapshot.size_bytes),
                freed_text(snapshot),
                snapshot.clone_count,
                _notes(snapshot),
            )
            for snapshot in found
        ),
        empty=f"There are no {wanted_text}; take one with `curve snapshot create VOLUME@NAME`.",
    )
    for name in () if json else sorted({each.pool for each in found if each.volume_deleted}):
        hint = "`curve pool show {}` says what the snapshots of a deleted volume free together."
        output.result({}, command_text(hint, name))


def _notes(snapshot: SnapshotInfo) -> str:
    notes = {
        "damaged": snapshot.damaged,
        LOST_HEALTH: bool(snapshot.lost_at_ms),
        "attached": snapshot.attachment_count,
        "volume deleted": snapshot.volume_deleted,
        f"group {snapshot.group}": snapshot.group,
        f"schedule {snapshot.schedule}": snapshot.schedule,
        f"offered to {receivers_text(snapshot)}": snapshot.offered_to,
    }
    return ", ".join(note for note, applies in notes.items() if applies) or "-"
