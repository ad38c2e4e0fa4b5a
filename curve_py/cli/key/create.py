"""curve key create NAME."""

from __future__ import annotations

from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from curve_py.access.key import Role
from curve_py.cli import repeat
from curve_py.cli.completion import Completes
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client import Cluster, KeyInfo
from curve_py.client.access.keys import own_key
from curve_py.client.core.calls import run as run_operation
from curve_py.client.discovery.resolve import resolve
from curve_py.errors import UnauthenticatedError
from curve_py.parsing.user_files import expand_home

_REMEDY = "A key cannot be changed or written again. Revoke it, or choose another name."


@verb(repeatable=True)
def run(
    name: str,
    role: Annotated[Role, typer.Option(help="What the key permits.", show_default=False)],
    output: Annotated[
        Path, typer.Option(metavar="FILE", help="The new file for the key.", show_default=False)
    ],
    pool: Annotated[
        str, typer.Option(metavar="P", help="Limit the key to this pool."), Completes.POOL
    ] = "",
    project: Annotated[
        str, typer.Option(metavar="P", help="Limit the key to this project."), Completes.PROJECT
    ] = "",
    subject: Annotated[
        str,
        typer.Option(
            "--node",
            "--gateway",
            metavar="ID",
            help="The node id or gateway name that a node, share-server or gateway key acts as; "
            "by default NAME.",
        ),
        Completes.NODE,
    ] = "",
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a key with a role. Clients and services use its file in place of the secret."""
    called = f"Key '{name}'"

    def find() -> KeyInfo | None:
        valid = (each for each in cluster.keys().list() if not each.revoked_at_ms)
        return next((each for each in valid if each.name == name), None)

    def traits(found: KeyInfo) -> repeat.Traits:
        return {
            "role": (found.role, str(role)),
            "pool": (found.pool, pool or None),
            "project": (found.project, project or None),
            "node or gateway": (found.subject, subject or None),
            f"being in {output}": (_name_of_key(dir, expand_home(output)) == name, True),
        }

    with Cluster.connect(dir) as cluster:
        make = partial(
            cluster.keys().create, name, role, output, pool=pool, project=project, subject=subject
        )
        key, changed = repeat.create(called, make, find, traits, remedy=_REMEDY)
    scope = (key.subject and f" for {key.subject}") + (key.scope and f" in {key.scope}")
    repeat.report(
        Output(json),
        called,
        changed,
        {"key": asdict(key), "file": str(output)},
        f"Key '{key.name}' has the role {key.role}{scope}. Its only copy is in {output}.",
    )


def _name_of_key(directory: Path | None, file: Path) -> str:
    """Asks the cluster, because the file may hold an earlier key of the same name."""
    if not file.exists():
        return ""
    with Cluster.connect(metaservers=resolve(directory, None, None)[0], secret=file) as cluster:
        try:
            return run_operation(cluster.client, own_key()).name
        except UnauthenticatedError:
            return ""
