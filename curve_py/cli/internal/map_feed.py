"""curve internal map-feed: the fio engine starts it to attach a volume and receive its maps."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import ReadOnlyOption, SharedOption
from curve_py.client import AttachMode, Cluster
from curve_py.programs.exporter.map_feed import feed_maps
from curve_py.records.snapshots import is_snapshot_name


def run(
    volume: Annotated[str, Completes.VOLUME],
    cluster: Annotated[Path | None, typer.Option("--cluster", help="Its directory.")] = None,
    secret: Annotated[Path | None, typer.Option("--secret", help="A key or a keyring.")] = None,
    shared: SharedOption = False,
    read_only: ReadOnlyOption = False,
) -> None:
    """Attach VOLUME and write its maps to standard output."""
    mode = AttachMode.EXCLUSIVE
    if read_only or is_snapshot_name(volume):
        mode = AttachMode.READ_ONLY
    elif shared:
        mode = AttachMode.SHARED
    with Cluster.connect(cluster, secret=secret) as connected:
        feed_maps(connected, volume, mode)
