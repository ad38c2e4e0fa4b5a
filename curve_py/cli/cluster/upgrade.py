"""curve upgrade."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.access.credential import Credential
from curve_py.base.chart import by_place
from curve_py.cli.options import JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.client import Cluster
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.resolve import check_no_other_key
from curve_py.errors import NotFoundError, UnsupportedError
from curve_py.host.record import HostRecord
from curve_py.host.restarting import HostServices
from curve_py.host.services import Services
from curve_py.host.upgrading import Upgrade
from curve_py.parsing.durations import parse_duration


def run(
    timeout: Annotated[
        str,
        typer.Option(metavar="T", help="How long one step may wait for the cluster."),
        ReadAs.DURATION,
    ] = "30m",
    json: JsonOption = False,
) -> None:
    """Restart the outdated services of all hosts, one at a time.

    Run it on any host after you have installed a new version, or updated system libraries.
    Volumes stay in use. It exits with 1 if a service had to be left as it was.
    """
    output, layout, seconds = Output(json), Layout(), parse_duration(timeout)
    record, client = HostRecord.load(layout.record_file), read_client_settings(layout)
    if record is None or client is None:
        raise NotFoundError(
            "This host was not set up by `curve init` or `curve join`.",
            by_place(
                "Run it on such a host. For `curve up`, Kubernetes and hosts that were set up by "
                "files, see docs/guides/upgrading.md.",
                "On Kubernetes, `helm upgrade` restarts the services in turn.",
            ),
        )
    check_no_other_key(layout.secret_file)
    services = Services(layout, start=True)
    services.check_host()
    if not services.uses_systemd:
        raise UnsupportedError("systemd does not run these services.", "Restart them yourself.")
    with Cluster(client.metaservers, Credential.load(layout.secret_file)) as cluster:
        local = HostServices(layout)
        outcome = Upgrade(cluster, local, record.name, record.address, seconds, output.note).run()
    count = len(outcome.restarted)
    output.result(
        asdict(outcome),
        f"Services restarted: {count}." if count else "No service was restarted.",
        *outcome.left or ["Each host's services run what is installed there."],
    )
    if outcome.left:
        raise typer.Exit(1)
