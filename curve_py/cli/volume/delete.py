"""curve volume delete NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, YesOption
from curve_py.cli.output import Output
from curve_py.cli.trash.options import check_not_only_trashed
from curve_py.cli.trash.words import (
    SkipTrashOption,
    deleted_sentence,
    trash_fields,
    trashed_sentence,
)
from curve_py.cli.verb import NamesArgument, for_each, verb
from curve_py.cli.volume.claims import confirm_deletion
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.exports.exports import Exports
from curve_py.service.premises import assuming


@verb(repeatable=True)
def run(
    names: Annotated[NamesArgument, Completes.VOLUME, repeat.VOLUME_OR_SNAPSHOT],
    force: Annotated[
        bool, typer.Option("--force", help="Delete it even while it is attached.")
    ] = False,
    skip_trash: SkipTrashOption = False,
    yes: YesOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a volume and its data. There is no way back, unless its pool has a trash.

    Its snapshots and clones stay, with the data that they need.
    """

    def delete(name: str) -> None:
        gone = {"deleted": name, "snapshots_kept": 0}
        Exports(ClusterDirectory(dir)).release(name)
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), gone):
            if skip_trash:
                check_not_only_trashed(cluster, name)
            volume = cluster.volumes().get(name)
            told = confirm_deletion(Output(json), cluster, volume, skip_trash=skip_trash, yes=yes)
            kept = volume.snapshot_count
            with assuming(told):
                expires_at_ms = cluster.volumes().delete(name, force=force, skip_trash=skip_trash)
            Output(json).result(
                {
                    "deleted": name,
                    "snapshots_kept": kept,
                    **trash_fields(expires_at_ms),
                    "changed": True,
                },
                trashed_sentence("Volume", name, volume.volume_id, expires_at_ms)
                if expires_at_ms
                else deleted_sentence("Volume", name, kept),
            )

    for_each(names, delete, as_json=json)
