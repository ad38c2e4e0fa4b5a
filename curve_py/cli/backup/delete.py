"""curve backup delete VOLUME@SNAPSHOT --from URL."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.backup.catalog import BackupCatalog
from curve_py.cli.backup.options import (
    BackupArgument,
    FromOption,
    reachable_cluster,
    repository_url,
)
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output


def run(
    name: BackupArgument,
    url: FromOption = "",
    force: Annotated[
        bool, typer.Option("--force", help="Also while a volume is being loaded from it.")
    ] = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a backup. The other backups stay whole. It needs no cluster."""
    url = repository_url(url, dir)
    with reachable_cluster(dir) as cluster:
        BackupCatalog(url, cluster).delete(name, force=force)
    Output(json).result({"deleted": name}, f"Backup '{name}' is deleted from {url}.")
