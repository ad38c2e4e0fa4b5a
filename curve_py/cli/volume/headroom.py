"""curve volume headroom NAME."""

from __future__ import annotations

import math
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.base.types import HEADROOM_SECONDS_MAX
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, check_one_of
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster
from curve_py.errors import NoSpaceError, UnavailableError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.sizes import format_size

_MINUTES_MAX = HEADROOM_SECONDS_MAX // 60


def run(
    name: Annotated[str, Completes.VOLUME],
    duration: Annotated[
        str,
        typer.Option("--for", metavar="T", help="How long it may do so. Default: 1h."),
        ReadAs.DURATION,
    ] = "",
    minutes: Annotated[
        int | None,
        typer.Option(min=0, max=_MINUTES_MAX, help="The same in minutes; 0 ends it."),
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Let a volume use a full pool's reserve, so that you can delete files.

    Stop the program that filled the volume first. Then mount it and delete files. Outside
    Kubernetes, run fstrim afterwards.
    """
    check_one_of(**{"for": duration, "minutes": minutes is not None})
    if minutes is None:
        minutes = math.ceil(parse_duration(duration or "1h") / 60)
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
            "Mount it and delete files. Outside Kubernetes, run fstrim afterwards.",
        )
    elif found.unreachable:
        raise UnavailableError("The headroom could not be opened.", "See: curve health")
    else:
        raise NoSpaceError(
            f"A store of pool '{found.pool}' has no headroom left, or keeps none.",
            "Delete a volume or add a chunkserver.",
        )
