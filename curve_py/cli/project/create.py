"""curve project create NAME."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict
from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.project.fields import PoolsOption, pools_text, settings_sentence
from curve_py.cli.tenant_limits import limit_options, limit_traits
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import ConflictError, InvalidError
from curve_py.parsing.lists import split_list
from curve_py.records.projects import NEEDS_ADOPT, ProjectInfo


@verb(shared_options=limit_options, repeatable=True)
def run(
    ctx: typer.Context,
    name: str,
    pools: PoolsOption = None,
    adopt: Annotated[
        bool, typer.Option("--adopt", help="Take over the existing names that begin with NAME.")
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a project. It owns every name that begins with its own and a dot, like shop.db.

    Without --pool it may use all pools.
    """
    output, called, pool_names = Output(json), f"Project '{name}'", split_list(pools or ())
    if pools and not pool_names:
        raise InvalidError("--pool names no pool.", "Give it a value, or leave it out.")

    def traits(found: ProjectInfo) -> repeat.Traits:
        wanted_pools = ", ".join(pool_names) or None
        return {"pools": (pools_text(found), wanted_pools), **limit_traits(found, ctx.obj)}

    def find() -> ProjectInfo | None:
        return cluster.projects().get(name) if name else None

    with Cluster.connect(dir) as cluster:
        create = partial(cluster.projects().create, name, pools=pool_names, **ctx.obj)
        make = partial(_with_consent, create, adopt, output)
        remedy = "See: curve project update"
        project, changed = repeat.create(called, make, find, traits, remedy=remedy)
    repeat.report(
        output,
        called,
        changed,
        {"project": asdict(project)},
        f"{called} owns the names that begin with '{name}.'.",
        settings_sentence(project),
    )


def _with_consent(create: Callable[..., ProjectInfo], adopt: bool, output: Output) -> ProjectInfo:
    try:
        return create(adopt=adopt)
    except ConflictError as refusal:
        if refusal.remedy != NEEDS_ADOPT or not output.asks(yes=adopt):
            raise
        try:
            output.confirm(f"{refusal.message} Give it every such name?", yes=False)
        except InvalidError:
            raise refusal from None
    return create(adopt=True)
