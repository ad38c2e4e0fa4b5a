"""curve policy update NAME."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.cli.backup.options import NoEncryptionOption
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.policy import fields
from curve_py.cli.verb import sharing
from curve_py.client import Cluster


@sharing(fields.settings)
def run(
    ctx: typer.Context,
    name: str,
    no_backup: Annotated[bool, typer.Option("--no-backup", help="Take only snapshots.")] = False,
    no_encryption: NoEncryptionOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change a policy. Omitted settings stay.

    A new selector replaces the whole old one. A volume that leaves the policy keeps its snapshots
    and backups. After --no-backup, --backup-to continues with the earlier retention and key.
    """
    with Cluster.connect(dir) as cluster:
        policy = cluster.policies().update(
            name, **ctx.obj, no_backup=no_backup, no_encryption=no_encryption
        )
    if policy.deletions:
        Output(json).warn(f"Warning: {policy.deletions.warning}")
    Output(json).result({"policy": asdict(policy)}, *fields.policy_lines(policy))
