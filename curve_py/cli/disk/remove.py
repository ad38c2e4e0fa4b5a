"""curve disk remove DISK."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import AcceptRiskOption, JsonOption, YesOption, giving_up
from curve_py.cli.output import Output
from curve_py.client.discovery.host_layout import Layout


def run(
    disk: Annotated[str, typer.Argument(help=shared.DISK_HELP)],
    lost: shared.LostOption = False,
    accept_risk: AcceptRiskOption = False,
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
    yes: YesOption = False,
) -> None:
    """Move the replicas off a disk of this host, and end its chunkserver for good.

    Of several stores on one disk, a name removes one, and the path removes all.
    """
    from curve_py.host.host import open_host  # too slow for a --help
    from curve_py.host.own_disks import find_disks
    from curve_py.host.replacing import remove_disks
    from curve_py.host.retiring import Consent

    output = Output(json)
    with open_host(Layout(root), output.note, start=not no_start) as host:
        found = find_disks(host, disk)
        output.confirm(giving_up(f"disk {disk}"), yes=yes or not lost)
        remove_disks(host, found, Consent(lost, accept_risk))
    services, path = [each.service for each in found], found[0].path
    output.result(
        {"service": services[0], "services": services, "path": str(path)},
        *(f"{service} is removed, and no longer uses {path}." for service in services),
    )
