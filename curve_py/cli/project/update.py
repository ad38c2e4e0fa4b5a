"""curve project update NAME."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, check_one_of
from curve_py.cli.output import Output
from curve_py.cli.project.fields import PoolsOption, settings_sentence
from curve_py.cli.tenant_limits import limit_options
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import InvalidError
from curve_py.parsing.lists import split_list


@verb(shared_options=limit_options, refuses_increments=True)
def run(
    ctx: typer.Context,
    name: Annotated[str, Completes.PROJECT],
    pools: PoolsOption = None,
    all_pools: Annotated[bool, typer.Option("--all-pools", help="Let it use all pools.")] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change a project's pools, quotas or I/O limits.

    A setting that is left out stays, and the value `none` removes a limit. --pool replaces the
    whole list.
    """
    check_one_of(pool=pools, all_pools=all_pools)
    pool_names = [] if all_pools else split_list(pools or ()) or None
    if pool_names is None and all(value is None for value in ctx.obj.values()):
        raise InvalidError("No setting was given.", "Give pools, a quota or an I/O limit.")
    with Cluster.connect(dir) as cluster:
        project = cluster.projects().update(name, pools=pool_names, **ctx.obj)
    Output(json).result(
        {"project": asdict(project)}, f"Project '{name}' is updated.", settings_sentence(project)
    )
