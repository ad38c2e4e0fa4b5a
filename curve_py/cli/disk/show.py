"""curve disk show DISK."""

from typing import Annotated

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.cli.showing import show_record
from curve_py.client.discovery.host_layout import Layout


def run(
    disk: Annotated[str, typer.Argument(help=shared.DISK_HELP)],
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Show one disk of this host."""
    from curve_py.cli.disk.fields import disk_fields  # too slow for a --help
    from curve_py.host.host import open_host
    from curve_py.host.own_disks import find_disk

    output = Output(json)
    with open_host(Layout(root), output.note, start=False) as host:
        show_record(output, "disk", disk_fields(host, find_disk(host, disk)))
