"""curve backup delete VOLUME@SNAPSHOT --from URL."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.backup.catalog import BackupCatalog
from curve_py.cli import repeat
from curve_py.cli.backup.options import (
    KEEPS_VERSIONS,
    FromOption,
    reachable_cluster,
    repository_url,
)
from curve_py.cli.options import AnyDirOption, JsonOption, YesOption
from curve_py.cli.output import Output
from curve_py.cli.verb import NamesArgument, for_each, verb
from curve_py.errors import NotFoundError
from curve_py.parsing.sizes import format_size


@verb(repeatable=True)
def run(
    names: Annotated[NamesArgument, repeat.SNAPSHOT],
    url: FromOption = "",
    force: Annotated[
        bool, typer.Option("--force", help="Also while it is being restored or verified.")
    ] = False,
    yes: YesOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Delete a backup. The other backups stay whole. A URL needs no cluster."""
    url = repository_url(url, dir)
    output = Output(json)
    exact_names: dict[str, str] = {}  # another backup may take a name while the question is open
    if output.asks(yes=yes):
        with reachable_cluster(dir) as cluster:
            catalog = BackupCatalog(url, cluster)
            for name in names:
                for found in repeat.present(partial(catalog.get, name)):
                    exact_names[name] = f"{found.name.partition('@')[0]}@{found.backup_id}"
        output.confirm(f"Delete {', '.join(exact_names)} for good?", yes=not exact_names)

    def delete(name: str) -> None:
        with reachable_cluster(dir) as cluster:
            catalog = BackupCatalog(url, cluster, tell=output.note)
            gone = {"deleted": name, "deleted_bytes": 0, "keeps_versions": False}
            with repeat.unless_gone(output, gone):
                if output.asks(yes=yes) and name not in exact_names:
                    raise NotFoundError(f"There is no backup '{name}' in {url}.")
                deleted_bytes = catalog.delete(exact_names.get(name, name), force=force)
                lines = [
                    f"Backup '{name}' is deleted from {url}, with {format_size(deleted_bytes)} of "
                    "data that no other backup uses."
                ]
                if catalog.keeps_versions:
                    lines.append(KEEPS_VERSIONS)
                output.result(
                    {
                        "deleted": name,
                        "deleted_bytes": deleted_bytes,
                        "keeps_versions": catalog.keeps_versions,
                        "changed": True,
                    },
                    *lines,
                )

    for_each(names, delete, as_json=json)
