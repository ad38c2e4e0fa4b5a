"""curve share delete NAME."""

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
from curve_py.service.premises import assuming


@verb(repeatable=True)
def run(
    names: Annotated[NamesArgument, Completes.SHARE, repeat.NAME],
    force: Annotated[
        bool,
        typer.Option("--force", help="Delete it even while it is in use."),
    ] = False,
    skip_trash: SkipTrashOption = False,
    yes: YesOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a share and its files. There is no way back, unless its pool has a trash.

    A share is in use while it is mounted or published, or has directories that are claims. A
    machine that has died counts until its NFS lease has expired.
    """

    def delete(name: str) -> None:
        gone = {"deleted": name, "snapshots_kept": 0}
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), gone):
            if skip_trash:
                check_not_only_trashed(cluster, name)
            share = cluster.shares().get(name)
            volume = cluster.volumes().get(name)
            told = confirm_deletion(Output(json), cluster, volume, skip_trash=skip_trash, yes=yes)
            kept = volume.snapshot_count
            with assuming(told):
                expires_at_ms = cluster.shares().delete(name, force=force, skip_trash=skip_trash)
            Output(json).result(
                {
                    "deleted": name,
                    "snapshots_kept": kept,
                    **trash_fields(expires_at_ms),
                    "changed": True,
                },
                trashed_sentence("Share", name, share.volume_id, expires_at_ms)
                if expires_at_ms
                else deleted_sentence("Share", name, kept),
            )

    for_each(names, delete, as_json=json)
