"""curve pool grow [NAME]."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.pool.growth_text import growth_sentence
from curve_py.cli.verb import verb
from curve_py.client import Cluster


@verb(refuses_increments=True)
def run(
    name: Annotated[str, typer.Argument(help="Name of the pool."), Completes.POOL] = "default",
    copysets: Annotated[
        int | None,
        typer.Option(
            help="Number of copysets afterwards, a power of two. Default: from the number of disks."
        ),
    ] = None,
    auto_grow: Annotated[
        bool | None,
        typer.Option(
            "--auto-grow/--no-auto-grow",
            help="Whether the pool grows by itself from now on. --no-auto-grow alone adds nothing.",
        ),
    ] = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Add copysets to a pool, for new volumes. Existing volumes stay where they are."""
    with Cluster.connect(dir) as cluster:
        pool = cluster.grow_pool(name, copyset_count=copysets, auto_grow=auto_grow)
    Output(json).result(
        {"pool": asdict(pool)},
        f"Pool '{pool.name}' has {pool.copyset_count} copysets on {len(pool.store_ids)} "
        "chunkservers.",
        *filter(None, [growth_sentence(pool)]),
        f"It {'grows' if pool.auto_grow else 'does not grow'} by itself when disks are added.",
    )
