"""curve volume move NAME --pool POOL."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import AcceptRiskOption, DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import wait_for
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster
from curve_py.client.core import calls
from curve_py.client.pool_moves import operations
from curve_py.rules import inheritance


def run(
    name: Annotated[str, Completes.VOLUME],
    pool: Annotated[str, typer.Option(help="The new pool.", show_default=False), Completes.POOL],
    wait: Annotated[bool, typer.Option(help="Wait until the volume is there.")] = True,
    accept_risk: AcceptRiskOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Move a volume with its snapshots to another pool; it may be in use.

    Its I/O pauses briefly at the end. The cluster goes on if the command is interrupted, and
    `curve task cancel` leaves the volume where it is.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        beginning = operations.begin(name, pool, accept_risk=accept_risk)
        volume, effects = calls.run(cluster.client, beginning)
        task_id = volume.move_id
        if task_id and wait:
            wait_for(cluster, task_id, output)
            volume = cluster.volumes().get(name)
    if not task_id:
        state = f"is in pool '{pool}' already."
    elif wait:
        state = f"has moved to pool '{pool}'."
    else:
        state = f"is moving to pool '{pool}'. " + command_text("See: curve task wait {}", task_id)
    kept = [inheritance.KEPT_BY_ANY_MOVE, *effects] if effects else [inheritance.sentence("move")]
    output.result(
        {"volume": volume_fields(volume), "changed": bool(task_id)},
        f"Volume '{name}' {state}",
        *(kept if task_id else []),
    )
