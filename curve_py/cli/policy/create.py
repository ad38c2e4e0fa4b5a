"""curve policy create NAME."""

from __future__ import annotations

from dataclasses import asdict

import typer

from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.policy import fields
from curve_py.cli.verb import sharing
from curve_py.client import Cluster


@sharing(fields.settings)
def run(
    ctx: typer.Context,
    name: str,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Have the cluster take snapshots and backups of the selected volumes, also of future ones.

    Example: curve policy create nightly --namespace production --at 02:00 --backup-to offsite
    """
    with Cluster.connect(dir) as cluster:
        policy = cluster.policies().create(name, **ctx.obj)
    if policy.deletions:
        Output(json).warn(f"Warning: {policy.deletions.warning}")
    Output(json).result({"policy": asdict(policy)}, *fields.policy_lines(policy))
