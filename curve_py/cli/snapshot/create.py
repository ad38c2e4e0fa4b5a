"""curve snapshot create VOLUME@NAME..."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotsArgument, snapshot_fields
from curve_py.cli.verb import verb
from curve_py.client import Cluster, SnapshotInfo
from curve_py.parsing.lists import split_list


@verb(repeatable=True)
def run(
    names: Annotated[SnapshotsArgument, Completes.NEW_SNAPSHOT],
    group: Annotated[
        str, typer.Option(metavar="NAME", help="Name of the group; by default a generated one.")
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Take a snapshot of a volume, or of several volumes at one point in time.

    The volumes may be in use. A snapshot holds what a power cut would have left, so data in an
    application's or a file system's cache is not in it.
    """
    wanted = split_list(names)
    called = f"Snapshot '{wanted[0]}'" if len(wanted) == 1 else "The group of snapshots"

    def find() -> list[SnapshotInfo] | None:
        found = (repeat.look_up(partial(cluster.snapshots().get, name)) for name in wanted)
        return list(filter(None, found)) or None

    with Cluster.connect(dir) as cluster:
        make = partial(cluster.snapshots().create, names, group=group)
        taken, changed = repeat.create(called, make, find, partial(_traits, cluster, wanted, group))
    lines = [f"Snapshot '{snapshot.name}' is taken." for snapshot in taken]
    if len(taken) > 1:
        lines.append(f"They show one point in time, as group '{taken[0].group}'.")
    repeat.report(
        Output(json),
        called,
        changed,
        {"snapshots": [snapshot_fields(each) for each in taken]},
        *lines,
    )


def _traits(
    cluster: Cluster, names: list[str], group: str, found: list[SnapshotInfo]
) -> repeat.Traits:
    groups = {each.group for each in found}
    traits: dict[str, tuple[object, object]] = {
        "members": ({each.name for each in found}, set(names)),
        "showing one point in time": (len(found) == 1 or (len(groups) == 1 and all(groups)), True),
        "group": (groups, {group} if group else None),
    }
    for each in found:  # a snapshot outlives its volume, whose name another one may have now
        volume = repeat.look_up(partial(cluster.volumes().get, each.name.partition("@")[0]))
        if volume:
            traits[f"the id of volume '{volume.name}'"] = each.volume_id, volume.volume_id
    return traits
