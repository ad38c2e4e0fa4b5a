"""curve leave."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from typing import Annotated, Any

import typer

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import AcceptRiskOption, JsonOption, giving_up
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client.discovery.host_layout import Layout


def _question(values: Mapping[str, Any]) -> str:
    return giving_up("this host") if values["lost"] else ""


@verb(
    question=_question,
    idle=[
        Idle(
            "lost",
            when=lambda values: values["gateway"] or values["share_server"] or values["worker"],
            why="when only a service is removed, because the disks stay",
        ),
        Idle(
            "lost",
            "accept_risk",
            when=lambda values: values["local"],
            why="with --local, which tells no cluster",
        ),
    ],
)
def run(
    lost: shared.LostOption = False,
    accept_risk: AcceptRiskOption = False,
    local: Annotated[
        bool,
        typer.Option("--local", help="Only stop the services; change neither cluster nor data."),
    ] = False,
    gateway: Annotated[
        bool, typer.Option("--gateway", help="Remove only this host's gateway.")
    ] = False,
    share_server: Annotated[
        bool, typer.Option("--share-server", help="Remove only this host's share server.")
    ] = False,
    worker: Annotated[
        bool, typer.Option("--worker", help="Remove only this host's worker.")
    ] = False,
    no_start: shared.NoStartOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """Take this host out of its cluster, once its replicas have moved to other hosts.

    Its disks are blank afterwards, and its services, settings and credentials are gone.
    """
    from curve_py.host.host import open_host  # too slow for a --help
    from curve_py.host.leaving import leave, remove_services
    from curve_py.host.retiring import Consent

    output, consent = Output(json), Consent(lost, accept_risk)
    if services := shared.chosen_services(gateway, share_server, worker):
        with open_host(Layout(root), output.note, start=not no_start) as host:
            left = remove_services(host, services, accept_risk=accept_risk, local=local)
        sentence = f"{left.name} stays in the cluster, without a {' or '.join(services)}."
        output.result(asdict(left), sentence, *left.advice)
        return
    left = leave(Layout(root), consent, output.note, start=not no_start, local=local)
    sentence = f"{left.name} has left the cluster." if left.name else "This host is in no cluster."
    if left.is_listed:
        sentence = f"Curve is taken off {left.name}, but the cluster was not told."
    output.result(asdict(left), sentence, *left.advice)
