"""curve volume headroom NAME."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.client import Cluster
from curve_py.errors import NoSpaceError, UnavailableError
from curve_py.sizes import format_size
from curve_py.types import HEADROOM_SECONDS_MAX

_MINUTES_MAX = HEADROOM_SECONDS_MAX // 60


def run(
    name: str,
    minutes: Annotated[
        int,
        typer.Option(
            "--minutes", min=0, max=_MINUTES_MAX, help="How long it stays open; 0 closes it."
        ),
    ] = 60,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Let a volume write into the space that a full pool keeps for being emptied.

    Stop the program that filled the volume first. Then mount it, delete files and run fstrim.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        found = cluster.volumes().open_headroom(name, minutes * 60)
    for store in found.unreachable:
        output.note(f"Store {store.store_id} ({store.data_address}) was left out: {store.message}")
    data = {"volume": name, "minutes": minutes, **asdict(found)}
    if minutes == 0:
        output.result(data, f"The headroom of pool '{found.pool}' is closed for volume '{name}'.")
    elif found.usable_bytes:
        output.result(
            data,
            f"For {minutes} minutes, volume '{name}' may use {format_size(found.usable_bytes)} "
            f"of the headroom of pool '{found.pool}' on each store.",
            "Mount it, delete files and run fstrim.",
        )
    elif found.unreachable:
        raise UnavailableError("The headroom could not be opened.", "See: curve health")
    else:
        raise NoSpaceError(
            f"A store of pool '{found.pool}' has no headroom left, or keeps none.",
            "Delete a volume or add a chunkserver.",
        )
