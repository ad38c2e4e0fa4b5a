"""How the verbs name a volume in the trash. A name may consist of digits, so an id is an option."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.client import Cluster
from curve_py.client.trash.operations import TrashedVolume
from curve_py.errors import ConflictError, InvalidError, NotFoundError

_NAMED_MAX = 8  # ids in one message

NameArgument = Annotated[
    str | None, typer.Argument(help="The name that the volume had."), Completes.TRASH
]
IdOption = Annotated[
    int | None, typer.Option("--id", help="Instead of the name: its id in `curve trash list`.")
]


def chosen_volumes(
    cluster: Cluster, names: Sequence[str], volume_ids: Sequence[int], *, may_be_gone: bool = False
) -> list[TrashedVolume]:
    """Looks only among those that the key may see. Raises CurveError."""
    if bool(names) == bool(volume_ids):
        raise InvalidError("Give either the name of the volume or --id.", "See: curve trash list")
    chosen: list[TrashedVolume] = []
    given: Sequence[str | int] = names or volume_ids
    for wanted in dict.fromkeys(given):
        found = cluster.trash().find(wanted)
        if not (found or may_be_gone):
            called = f"'{wanted}'" if names else f"with the id {wanted}"
            raise NotFoundError(
                f"There is no volume {called} in the trash.", "See: curve trash list"
            )
        if len(found) > 1:
            ids = ", ".join(str(each.volume_id) for each in found[:_NAMED_MAX])
            if len(found) > _NAMED_MAX:
                ids += ", ..."
            raise ConflictError(
                f"{len(found)} volumes in the trash had the name '{wanted}'. Their ids are {ids}.",
                "Choose one with --id. See: curve trash list",
            )
        chosen += found
    return chosen


def check_not_only_trashed(cluster: Cluster, name: str) -> None:
    """With --skip-trash and --if-needed, a volume in the trash does not count as gone.

    It may be an earlier volume of this name, so only the user may choose to purge it.
    """
    if not repeat.if_needed():
        return
    present = repeat.look_up(lambda: cluster.volumes().get(name))
    if present is None and (found := cluster.trash().find(name)):
        ids = " ".join(f"--id {each.volume_id}" for each in found[:_NAMED_MAX])
        raise ConflictError(
            f"'{name}' is in the trash, so it is not deleted for good.",
            command_text("Check `curve trash list`, and run: curve trash purge {}", ids),
        )


def chosen_volume(cluster: Cluster, name: str | None, volume_id: int | None) -> TrashedVolume:
    ids = [] if volume_id is None else [volume_id]
    return chosen_volumes(cluster, [name] if name else [], ids)[0]
