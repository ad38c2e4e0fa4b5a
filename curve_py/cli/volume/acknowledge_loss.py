"""curve volume acknowledge-loss NAME LOSS."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.VOLUME],
    loss: Annotated[int, typer.Argument(help="Its number, which `curve volume show` prints.")],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """End the report that a volume or a snapshot has lost data. It restores nothing.

    The command is refused if another loss has followed the named one.
    """
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().acknowledge_loss(name, loss)
    Output(json).result(
        {"volume": volume_fields(volume)}, f"'{volume.name}' reports no loss of data now."
    )
