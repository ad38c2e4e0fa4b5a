"""curve pool update [NAME]."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import AcceptRiskOption, DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.pool.settings import (
    DiskClassOption,
    LocalityOption,
    MinReplicasOption,
    OvercommitOption,
    TrashTimeOption,
    goes_on_alone,
    settings_sentences,
)
from curve_py.cli.tenant_limits import limit_options
from curve_py.cli.verb import verb
from curve_py.client import Cluster


@verb(
    shared_options=limit_options,
    refuses_increments=True,
    idle=[
        Idle(
            "accept_risk",
            when=lambda values: (
                not (values["replicas"] or values["min_replicas"] or values["failure_domain"])
            ),
            why="without --replicas, --min-replicas or --failure-domain, because no other setting "
            "lowers the protection",
        )
    ],
)
def run(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(help="Name of the pool."), Completes.POOL] = "default",
    replicas: Annotated[
        int | None, typer.Option(metavar="N", help="Replicas of each copyset, 1 to 6.")
    ] = None,
    min_replicas: MinReplicasOption = None,
    failure_domain: Annotated[
        str,
        typer.Option(metavar="LEVEL", help="Keep replicas apart by zone, server or chunkserver."),
    ] = "",
    accept_risk: AcceptRiskOption = False,
    disk_class: DiskClassOption = None,
    overcommit: OvercommitOption = None,
    trash_time: TrashTimeOption = None,
    locality: LocalityOption = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change a pool's replica count, failure domain, disk class, limits, trash time or locality.

    A setting that is left out stays, and `none` removes a limit, a time or the disk class. Replicas
    follow in the background, while the volumes stay in use.
    """
    with Cluster.connect(dir) as cluster:
        before = cluster.pools() if replicas or min_replicas else []
        went_on_alone = any(each.name == name and goes_on_alone(each) for each in before)
        pool = cluster.update_pool(
            name,
            disk_class=disk_class,
            overcommit=overcommit,
            trash_time=trash_time,
            locality=locality,
            replica_count=replicas,
            min_replicas=min_replicas,
            failure_domain=failure_domain,
            accept_risk=accept_risk,
            **ctx.obj,
        )
    sentences = settings_sentences(pool)
    if went_on_alone and not goes_on_alone(pool):
        sentences.insert(0, "--min-replicas 1 is off now: I/O needs a majority of the replicas.")
    if failure_domain and pool.placement_warning:
        sentences[:0] = [f"Its failure domain is {pool.failure_domain}.", pool.placement_warning]
    elif failure_domain:
        sentences.insert(0, f"It keeps its replicas apart by {pool.failure_domain}.")
    Output(json).result({"pool": asdict(pool)}, f"Pool '{pool.name}' is updated.", *sentences)
