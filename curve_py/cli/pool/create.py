"""curve pool create [NAME]."""

from __future__ import annotations

from dataclasses import asdict
from enum import StrEnum
from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.options import AcceptRiskOption, DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.pool.settings import (
    DiskClassOption,
    LocalityOption,
    MinReplicasOption,
    OvercommitOption,
    TrashTimeOption,
    settings_sentences,
)
from curve_py.cli.tenant_limits import limit_options, limit_traits
from curve_py.cli.verb import verb
from curve_py.client import Cluster, PoolInfo
from curve_py.parsing.durations import format_duration
from curve_py.rules.pool_settings import pool_settings


class DomainChoice(StrEnum):
    """What --failure-domain takes."""

    WIDEST = "widest"
    ZONE = "zone"
    SERVER = "server"
    CHUNKSERVER = "chunkserver"


@verb(shared_options=limit_options, repeatable=True)
def run(
    ctx: typer.Context,
    name: Annotated[str, typer.Argument(help="Name of the pool.")] = "default",
    replicas: Annotated[int, typer.Option(help="Replicas of each copyset.")] = 3,
    min_replicas: MinReplicasOption = None,
    copysets: Annotated[
        int | None,
        typer.Option(help="Number of copysets, a power of two. Default: from the number of disks."),
    ] = None,
    auto_grow: Annotated[
        bool | None,
        typer.Option(
            "--auto-grow/--no-auto-grow",
            help="Whether the pool gains copysets by itself when disks are added. Default: yes, "
            "unless --copysets is given.",
        ),
    ] = None,
    failure_domain: Annotated[
        DomainChoice,
        typer.Option(
            help="What replicas of a copyset must not share; by default the widest possible."
        ),
    ] = DomainChoice.WIDEST,
    accept_risk: AcceptRiskOption = False,
    disk_class: DiskClassOption = None,
    overcommit: OvercommitOption = None,
    trash_time: TrashTimeOption = None,
    locality: LocalityOption = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a pool on the chunkservers that are up. Start them all first."""
    domain = "" if failure_domain is DomainChoice.WIDEST else str(failure_domain)
    called = f"Pool '{name}'"

    def find() -> PoolInfo | None:
        return next((each for each in cluster.pools() if each.name == name), None)

    def traits(found: PoolInfo) -> repeat.Traits:
        wanted = pool_settings(disk_class, overcommit=overcommit, trash_time=trash_time)
        has_grown = found.auto_grow and auto_grow and found.copyset_count > (copysets or 0)
        return {
            "replicas": (found.replica_count, repeat.given("replicas", replicas)),
            "min replicas": (found.min_replicas, min_replicas),
            "copysets": (found.copyset_count, None if has_grown else copysets),
            "growing by itself": (found.auto_grow, auto_grow),
            "failure domain": (found.failure_domain, domain or None),
            "disk class": (found.disk_class, repeat.given("disk_class", wanted.disk_class)),
            **limit_traits(found, ctx.obj),
            "overcommit in percent": (
                found.overcommit_percent,
                repeat.given("overcommit", wanted.overcommit_percent),
            ),
            "trash time": (
                format_duration(found.trash_seconds),
                repeat.given("trash_time", format_duration(wanted.trash_seconds)),
            ),
            "locality": (found.locality, locality),
        }

    with Cluster.connect(dir) as cluster:
        make = partial(
            cluster.create_pool,
            name,
            replica_count=replicas,
            min_replicas=min_replicas,
            copyset_count=copysets,
            failure_domain=domain,
            auto_grow=copysets is None if auto_grow is None else auto_grow,
            disk_class=disk_class,
            overcommit=overcommit,
            trash_time=trash_time,
            locality=locality,
            accept_risk=accept_risk,
            **ctx.obj,
        )
        pool, changed = repeat.create(called, make, find, traits, remedy="See: curve pool update")
    repeat.report(
        Output(json),
        called,
        changed,
        {"pool": asdict(pool)},
        f"Pool '{pool.name}' has {pool.copyset_count} copysets of {pool.replica_count} replicas "
        f"on {len(pool.store_ids)} chunkservers.",
        *settings_sentences(pool),
        *filter(None, [pool.placement_warning]),
    )
