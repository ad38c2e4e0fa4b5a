"""curve host remove NAME."""

from __future__ import annotations

from dataclasses import asdict
from functools import partial
from typing import Annotated

import typer

from curve_py.cli.chunkserver.remove import forget_removed
from curve_py.cli.cluster.host_options import LostOption
from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import AcceptRiskOption, DirOption, JsonOption, YesOption, giving_up
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory


@verb(
    idle=[
        Idle(
            "accept_loss",
            when=lambda values: not values["lost"],
            why="without --lost, because no store is given up then",
        )
    ]
)
def run(
    name: Annotated[
        str, typer.Argument(help="The host's name, or its IP address."), Completes.NODE
    ],
    lost: LostOption = False,
    accept_risk: AcceptRiskOption = False,
    accept_loss: Annotated[
        bool,
        typer.Option(
            "--accept-loss",
            help="With --lost: also give up writes of which it may have the only copy, and let "
            "their copysets go on.",
        ),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
    yes: YesOption = False,
) -> None:
    """Remove another host's servers, services, attachments and keys from the cluster.

    It may replace the secret. On a working host, `curve leave` does this and cleans the host.
    """
    from curve_py.host import retiring  # too slow for a --help

    output = Output(json)
    with Cluster.connect(dir) as cluster:
        consent = retiring.Consent(lost, accept_risk, accept_loss)
        confirm = partial(output.confirm, giving_up(f"host {name}"), yes=yes or not lost)
        removed = retiring.remove_host(cluster, name, consent, output.note, confirm)
        forget_removed(cluster, ClusterDirectory(dir), removed.store_ids)
        status = cluster.status()
    advice = list(removed.advice)
    if any(s.assigned_count for s in status.chunkservers if s.store_id in removed.store_ids):
        advice.append(
            "Its replicas are rebuilt where another failure domain has space. `curve health` says "
            "if there is none."
        )
    if removed.store_ids or removed.metaserver_ids:
        advice += retiring.advice_after_removal(len(status.metaservers))
    output.result({**asdict(removed), "advice": advice}, f"The host {name} is removed.", *advice)
