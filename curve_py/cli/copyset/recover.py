"""curve copyset recover [COPYSET...]: forces a copyset to go on without its lost majority."""

from __future__ import annotations

import time
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.chunkserver.find import find_chunkserver
from curve_py.cli.completion import Completes
from curve_py.cli.copyset.fields import parse_copyset
from curve_py.cli.copyset.losses import note_loss
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster, LostMajority
from curve_py.client.discovery.directory import ClusterDirectory

UNFINISHED_EXIT = 3
_NONE_LOST = (
    "No copyset has lost its majority for good. A chunkserver counts as lost only after "
    "`curve chunkserver remove --lost`."
)
_WAIT_SECONDS = 60.0
_LOOK_SECONDS = 0.5


@verb(
    idle=[
        Idle(
            "keep",
            when=lambda values: not values["accept_loss"],
            why="without --accept-loss, because nothing is recovered then",
        )
    ]
)
def run(
    copysets: Annotated[
        list[str] | None, typer.Argument(help="As in `curve copyset list`; none: all of them.")
    ] = None,
    accept_loss: Annotated[
        bool,
        typer.Option(
            "--accept-loss", help="Continue with the remaining replicas. This cannot be undone."
        ),
    ] = False,
    keep: Annotated[
        str,
        typer.Option(
            metavar="ID", help="Keep the history of this chunkserver, not the longest one."
        ),
        Completes.CHUNKSERVER,
    ] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List copysets that have lost their majority for good, or force them to continue.

    Writes that only the lost replicas had are then gone, and a copyset without any replica begins
    empty. The volumes are named, and their attachments end. The exit code is 3 if such copysets
    remain.
    """
    output = Output(json)
    wanted = [parse_copyset(copyset) for copyset in copysets or ()]
    with Cluster.connect(dir) as cluster:
        left = cluster.recover_copysets(wanted)
        kept = find_chunkserver(cluster, ClusterDirectory(dir), keep).store_id if keep else ""
        named = [each.copyset_id for each in left]  # the consent covers no others
        loss = cluster.assess_loss(copyset_ids=named)
        note_loss(output, loss)
        begun = 0
        if accept_loss and named:
            begun, left = len(named), cluster.recover_copysets(named, accept_loss=True, keep=kept)
        with output.progress() as step:
            deadline = time.monotonic() + (_WAIT_SECONDS if accept_loss else 0)
            while left and time.monotonic() < deadline:
                step("copysets", begun - len(left), begun)
                time.sleep(_LOOK_SECONDS)
                left = cluster.recover_copysets(named)
            if begun:
                step("copysets", begun - len(left), begun)
        addresses = {c.store_id: c.data_address for c in cluster.chunkservers()}
    done = max(0, begun - len(left))
    empty = f"{done} copysets go on with what was left of them." if done else ""
    output.table(
        {"recovered": done, "copysets": [asdict(each) for each in left], **asdict(loss)},
        ("copyset", "lost", "left", "state"),
        [
            (
                each.name,
                ", ".join(addresses[store] for store in each.lost_store_ids),
                ", ".join(addresses[store] for store in each.left_store_ids) or "-",
                _state(each),
            )
            for each in left
        ],
        empty=empty or _NONE_LOST,
    )
    if left:
        if accept_loss:
            output.note("Their recovery goes on. `curve copyset recover` shows what is left.")
        else:
            output.note("With --accept-loss they go on with what is left; the rest is gone then.")
        raise typer.Exit(UNFINISHED_EXIT)


def _state(each: LostMajority) -> str:
    if not (each.left_store_ids or each.waits_for):
        return "nothing is left of it"
    return each.waits_for or ("begun" if each.under_way else "it commits nothing")
