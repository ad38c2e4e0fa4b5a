"""curve volume check NAME."""

from __future__ import annotations

from dataclasses import asdict
from functools import partial
from itertools import groupby
from operator import attrgetter
from typing import Annotated

import typer

from curve_py.base.types import copyset_text
from curve_py.cli.chunkserver.names import Names
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.volumes.checks import ReplicaDifference

DIFFERENCES_EXIT = 3


def run(
    name: Annotated[str, Completes.VOLUME],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Read the written data of a volume from every replica and compare it, also while it is in use.

    Exit code 3 when replicas differ or are damaged, or when the check is incomplete. A replica that
    does not answer is reported as not compared, and is no difference.
    """
    output = Output(json)
    names = Names(ClusterDirectory(dir))
    with Cluster.connect(dir) as cluster, output.progress() as step:
        checks = cluster.volumes().check(name, partial(step, "copysets"))
    found = [difference for check in checks for difference in check.differences]
    unchecked = [check for check in checks if check.error]
    chunks = sum(check.chunks for check in checks)
    compared = f"{chunks} chunks were compared, empty ones included"
    data = {
        "volume": name,
        "copysets": len(checks) - len(unchecked),
        "chunks": chunks,
        "differences": [asdict(difference) for difference in found],
        "unchecked": [
            {"copyset_id": check.copyset_id, "message": check.error, "unheard": list(check.unheard)}
            for check in unchecked
        ],
    }
    if not found and not unchecked:
        output.result(
            data,
            f"All replicas of {name} agree: {compared}.",
        )
        return
    for error, same in groupby(sorted(unchecked, key=attrgetter("error")), attrgetter("error")):
        ids = [copyset_text(check.copyset_id) for check in same]
        which = f"Copyset {ids[0]}" if len(ids) == 1 else f"{len(ids)} copysets, as {ids[0]}"
        output.note(f"{which}: {names.told(error)}")
    output.table(
        data,
        ("copyset", "#chunk", "store", "what"),
        [(each.copyset_id, each.chunk, each.store_id, _what(each)) for each in found],
        empty=f"The check is incomplete. What could be compared of {name} agrees: {compared}."
        if chunks
        else f"Nothing of {name} could be compared.",
    )
    raise typer.Exit(DIFFERENCES_EXIT)


def _what(difference: ReplicaDifference) -> str:
    parts = []
    if difference.blocks:
        parts.append(f"{difference.blocks} blocks differ from most replicas")
    if difference.damaged_blocks:
        parts.append(f"{difference.damaged_blocks} blocks were damaged and are being repaired")
    return ", ".join(parts)
