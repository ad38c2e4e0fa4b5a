"""curve disk grow [DISK]."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import format_size, parse_size

if TYPE_CHECKING:
    from curve_py.host.growing import Growth


@verb(refuses_increments=True)
def run(
    disk: Annotated[str, typer.Argument(help=f"{shared.DISK_HELP} Default: all.")] = "",
    size: shared.SizeOption = "",
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Let a store use the space that its disk, partition or file system has gained.

    Its chunkserver restarts for that, while the other replicas serve. Of several stores on one
    disk, the last one grows.
    """
    from curve_py.host.disks import live_disks  # too slow for a --help
    from curve_py.host.growing import grow_disk
    from curve_py.host.host import open_host
    from curve_py.host.own_disks import find_disks, whole_disk_of

    output, size_bytes = Output(json), parse_size(size) if size else None
    with open_host(Layout(root), output.note, start=not no_start) as host:
        disks = live_disks(host.layout, host.record.disks)
        if disk:
            disks = whole_disk_of(host, find_disks(host, disk))
        disks = [each for each in disks if each.is_last] or disks
        if size_bytes is not None and len(disks) > 1:
            raise InvalidError("--size is for one store.", "Name its directory.")
        grown = [grow_disk(host, each, size_bytes) for each in disks]
        is_started = host.services.uses_systemd
    output.result(
        {"disks": [asdict(each) for each in grown], "started": is_started},
        *([_sentence(each, is_started) for each in grown] or ["This host has no disks."]),
    )


def _sentence(growth: Growth, is_started: bool) -> str:
    sizes = f"from {format_size(growth.from_bytes)} to {format_size(growth.to_bytes)}"
    if growth.to_bytes == growth.from_bytes:
        return (
            f"The store of {growth.service} stays at {format_size(growth.to_bytes)}. To grow it, "
            "enlarge its disk first, or give a directory a larger --size."
        )
    if is_started:
        return f"The store of {growth.service} has grown {sizes}."
    return f"Restart {growth.service} now. Its store then grows {sizes}."
