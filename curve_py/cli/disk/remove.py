"""curve disk remove DISK."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import AcceptRiskOption, JsonOption
from curve_py.cli.output import Output
from curve_py.host.layout import Layout


def run(
    disk: Annotated[str, typer.Argument(help=shared.DISK_HELP)],
    lost: shared.LostOption = False,
    accept_risk: AcceptRiskOption = False,
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Move the replicas off a disk of this host, and end its chunkserver for good."""
    from curve_py.host.host import open_host  # too slow for a --help
    from curve_py.host.own_disks import find_disk
    from curve_py.host.replacing import remove_disk
    from curve_py.host.retiring import Consent

    output = Output(json)
    with open_host(Layout(root), output.note, start=not no_start) as host:
        found = find_disk(host, disk)
        remove_disk(host, found, Consent(lost, accept_risk))
    output.result(
        {"service": found.service, "path": str(found.path)},
        f"{found.service} is removed, and Curve no longer uses {found.path}.",
    )
