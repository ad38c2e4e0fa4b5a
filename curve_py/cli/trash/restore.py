"""curve trash restore NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.trash.options import IdOption, NameArgument, chosen_volume
from curve_py.cli.verb import verb
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster, VolumeInfo
from curve_py.errors import ExistsError, NotFoundError
from curve_py.proto.meta_pb2 import GetVolumeRequest


@verb(repeatable=True, refuses_increments=True)
def run(
    name: NameArgument = None,
    volume_id: IdOption = None,
    new_name: Annotated[
        str, typer.Option("--as", metavar="NAME", help="Restore it under another name.")
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Bring a deleted volume back, with its data, id and UUID."""
    with Cluster.connect(dir) as cluster:
        try:
            chosen = chosen_volume(cluster, name, volume_id)
            volume, changed = cluster.trash().restore(chosen.volume_id, new_name=new_name), True
        except NotFoundError:
            back = _restored(cluster, new_name or name, volume_id) if repeat.if_needed() else None
            if back is None:
                raise
            if name:
                _check_was_trashed(cluster, back, name)
            volume, changed = back, False
    called = f"{'Share' if volume.is_share else 'Volume'} '{volume.name}'"
    fields = {"volume": volume_fields(volume)}
    repeat.report(Output(json), called, changed, fields, f"{called} is restored.")


def _check_was_trashed(cluster: Cluster, volume: VolumeInfo, name: str) -> None:
    request = GetVolumeRequest(volume_id=volume.volume_id)
    if cluster.client.call("GetVolume", request).trash_name != name:
        raise ExistsError(
            f"Volume '{volume.name}' exists, but nothing shows that it was '{name}' in the trash.",
            f"If it is the volume that you want, name it with --id {volume.volume_id}.",
        )


def _restored(cluster: Cluster, name: str | None, volume_id: int | None) -> VolumeInfo | None:
    found = repeat.look_up(
        lambda: [cluster.volumes().get(name)] if name else cluster.volumes().list()
    )
    return next((each for each in found or () if volume_id in (None, each.volume_id)), None)
