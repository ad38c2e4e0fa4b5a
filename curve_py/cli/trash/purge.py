"""curve trash purge NAME..."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, YesOption
from curve_py.cli.output import Output
from curve_py.cli.trash.options import chosen_volumes
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import ConflictError, InvalidError, NotFoundError
from curve_py.service.premises import assuming, premise


@verb(repeatable=True)
def run(
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="NAME...", help="The names that the volumes had."),
        Completes.TRASH,
        repeat.NAME,
    ] = None,
    volume_ids: Annotated[
        list[int] | None,
        typer.Option("--id", help="Instead of names: an id in `curve trash list`; repeatable."),
    ] = None,
    everything: Annotated[bool, typer.Option("--all", help="Empty the trash.")] = False,
    pool: Annotated[
        str | None,
        typer.Option(help="With --all: only this pool's trash."),
        Completes.POOL,
        repeat.NAME,
    ] = None,
    yes: YesOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete volumes in the trash for good. Their snapshots stay."""
    if everything and (names or volume_ids):
        raise InvalidError("--all takes no volume.", "Give either a volume or --all.")
    if pool is not None and not (pool and everything):
        raise InvalidError("--pool needs a name and --all.", "Write: --all --pool NAME")
    output = Output(json)
    purged: set[int] = set()
    with Cluster.connect(dir) as cluster:
        if everything:
            chosen = list(cluster.trash().list(pool or ""))
        else:
            chosen = chosen_volumes(
                cluster, names or (), volume_ids or (), may_be_gone=repeat.if_needed()
            )
        what = f"'{chosen[0].name}'" if len(chosen) == 1 else f"{len(chosen)} volumes"
        output.confirm(f"Delete {what} for good?", yes=yes or not chosen)
        for volume in chosen:
            told = premise(
                "deleted volume", str(volume.volume_id), deleted_at_ms=volume.deleted_at_ms
            )
            try:
                with assuming(told):
                    cluster.trash().purge(volume.volume_id)
            except NotFoundError:  # it expired or was restored meanwhile
                if everything or repeat.if_needed():
                    continue
                raise NotFoundError(
                    f"'{volume.name}' has left the trash meanwhile. {len(purged)} were purged.",
                    "See: curve trash list",
                ) from None
            except ConflictError as error:
                if len(chosen) > 1:
                    error.message += f" Of {what}, {len(purged)} were purged before that."
                raise
            purged.add(volume.volume_id)
        # A snapshot has the name that its volume had, so one name needs only a short list.
        snapshots = cluster.snapshots().list(chosen[0].name if len(chosen) == 1 else "")
        kept = sum(each.volume_id in purged for each in snapshots) if purged else 0
    subject = "1 volume is" if len(purged) == 1 else f"{len(purged)} volumes are"
    lines = [f"{subject} deleted for good."]
    if kept:
        staying = "1 snapshot keeps" if kept == 1 else f"{kept} snapshots keep"
        lines.append(f"{staying} data and space of what was purged. See: curve snapshot list")
    output.result({"purged": len(purged), "snapshots_kept": kept, "changed": bool(purged)}, *lines)
