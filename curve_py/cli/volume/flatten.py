"""curve volume flatten NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import wait_for
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.VOLUME],
    wait: Annotated[bool, typer.Option(help="Wait until the data is copied.")] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Copy into a clone the data that it shares with its source; it may be in use.

    The copy is a task, which is refused if it does not fit. The cluster goes on with it if the
    command is interrupted. A volume that is still loading needs its source until the load is
    done, so the command waits for that too.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().flatten(name, wait=False)
        if volume.load_id and wait:
            output.note(f"Waiting for task {volume.load_id}, which loads the data of '{name}'.")
            wait_for(cluster, volume.load_id, output)
        if volume.flattening and wait:
            output.note(f"Copying the data of '{volume.source}'. Ctrl-C ends only the waiting.")
        task = cluster.transfers().get(volume.flatten_id) if volume.flatten_id else None
        if task and task.state == "cancelled" and wait:  # a second request would begin again
            wait_for(cluster, task.task_id, output)
        if (volume.load_id or volume.flattening) and wait:
            volume = cluster.volumes().flatten(name, explain=output.note)
    if volume.load_id:
        state = command_text(
            "is still loading, and needs its source. See: curve task wait {}", volume.load_id
        )
    elif volume.flatten_id:
        state = command_text("is being flattened. See: curve task wait {}", volume.flatten_id)
    elif volume.flattening:
        state = command_text("is being flattened. See: curve volume show {}", name)
    else:
        state = "is flat: it shares no data with a source."
    output.result({"volume": volume_fields(volume)}, f"Volume '{name}' {state}")
