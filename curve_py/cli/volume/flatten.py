"""curve volume flatten NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster


def run(
    name: str,
    wait: Annotated[bool, typer.Option(help="Wait until the data is copied.")] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Copy into a clone the data that it shares with its source; it may be in use.

    The copy needs free space in the pool. The cluster goes on with it if the command is
    interrupted.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().flatten(name, wait=False)
        if volume.flattening and wait:
            output.note(f"Copying the data of '{volume.source}'. Ctrl-C ends only the waiting.")
            volume = cluster.volumes().flatten(name)
    output.result(
        {"volume": volume_fields(volume)},
        f"Volume '{name}' is being flattened. See: curve volume show {name}"
        if volume.flattening
        else f"Volume '{name}' is flat: it shares no data with a source.",
    )
