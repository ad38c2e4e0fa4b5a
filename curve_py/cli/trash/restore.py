"""curve trash restore NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.trash.options import IdOption, NameArgument, chosen_volume
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster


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
        chosen = chosen_volume(cluster, name, volume_id)
        volume = cluster.trash().restore(chosen.volume_id, new_name=new_name)
    kind = "Share" if volume.is_share else "Volume"
    Output(json).result({"volume": volume_fields(volume)}, f"{kind} '{volume.name}' is restored.")
