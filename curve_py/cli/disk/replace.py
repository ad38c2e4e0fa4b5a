"""curve disk replace OLD NEW."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.client.discovery.host_layout import Layout
from curve_py.parsing.sizes import parse_size
from curve_py.rules.pool_settings import parse_disk_class


def run(
    old: Annotated[str, typer.Argument(help=shared.DISK_HELP)],
    new: Annotated[
        Path, typer.Argument(help="An empty disk or directory. It may be at OLD's path.")
    ],
    size: shared.SizeOption = "",
    disk_class: shared.DiskClassOption = "",
    stores_per_disk: shared.StoresPerDiskOption = None,
    erase: Annotated[
        bool, typer.Option("--erase", help="NEW holds the broken store of OLD: destroy that.")
    ] = False,
    wait: Annotated[bool, typer.Option(help="Wait until lost replicas are rebuilt.")] = True,
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Put a new disk in the place of one of this host.

    A disk that works is drained first. One that does not is given up, and its replicas are rebuilt.
    """
    from curve_py.host.host import open_host  # too slow for a --help
    from curve_py.host.replacing import NewDisk, await_rebuild, replace_disk
    from curve_py.host.standing import disk_uses

    output = Output(json)
    size_bytes = parse_size(size) if size else None
    wanted = NewDisk(
        new, size_bytes, disk_class and parse_disk_class(disk_class), erase, stores_per_disk
    )
    with open_host(Layout(root), output.note, start=not no_start) as host:
        disks = replace_disk(host, old, wanted)
        services, path = [disk.service for disk in disks], disks[0].path
        names = " and ".join(services)
        is_started = host.services.uses_systemd
        if not is_started:
            sentence = f"Start {names}, and then repeat this command if the old one still runs."
        elif wait:
            await_rebuild(host)
            sentence = f"{path} has replaced the old disk, and runs {names}."
        else:
            sentence = f"{path} runs {names}. See: curve task list --follow"
        uses, advice = disk_uses(host, disks)
    fields = {
        "service": services[0],
        "services": services,
        "path": str(path),
        "started": is_started,
        "disks": [asdict(each) for each in uses],
    }
    output.result({**fields, "command": host.services.command(services[0])}, sentence, *advice)
