"""curve snapshot delete VOLUME@NAME..."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, YesOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import SnapshotsArgument
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveError, NotFoundError
from curve_py.local.exports.exports import Exports
from curve_py.parsing.lists import split_list
from curve_py.service.premises import assuming, premise

_SNAPSHOT_LIST = replace(repeat.SNAPSHOT, is_list=True)


@verb(repeatable=True)
def run(
    names: Annotated[SnapshotsArgument, Completes.SNAPSHOT, _SNAPSHOT_LIST],
    force: Annotated[
        bool, typer.Option("--force", help="Delete it even while it is attached or exported.")
    ] = False,
    yes: YesOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete snapshots; there is no way back.

    Their volumes and clones keep their data.
    """
    exports = Exports(ClusterDirectory(dir))
    deleted: list[str] = []
    with Cluster.connect(dir) as cluster:
        # Look all of them up first, so that a mistyped name deletes nothing.
        found = [
            snapshot
            for name in dict.fromkeys(split_list(names) or names)
            for snapshot in repeat.present(partial(cluster.snapshots().get, name))
        ]
        question = f"Delete {', '.join(each.name for each in found)} for good?"
        Output(json).confirm(question, yes=yes or not found)
        for snapshot in found:
            try:
                exports.release(snapshot.name)
                with assuming(premise("snapshot", snapshot.name, id=snapshot.snapshot_id)):
                    cluster.snapshots().delete(snapshot.name, force=force)
            except CurveError as error:
                if isinstance(error, NotFoundError) and repeat.if_needed():
                    continue
                if deleted:
                    error.message += f" These were deleted before that: {', '.join(deleted)}."
                raise
            deleted.append(snapshot.name)
    Output(json).result(
        {"deleted": deleted, "changed": bool(deleted)},
        *(f"Snapshot '{name}' is deleted." for name in deleted),
        "Space that nothing else uses comes back in the background."
        if deleted
        else "There is no such snapshot. Nothing was changed.",
    )
