"""curve backup list [VOLUME] --from URL."""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.backup.catalog import BackupCatalog
from curve_py.cli.backup.options import (
    KEEPS_VERSIONS,
    FromOption,
    located,
    repository_url,
)
from curve_py.cli.options import AnyDirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.sizes import format_size


def run(
    volume: Annotated[str, typer.Argument(help="List only this volume's backups.")] = "",
    url: FromOption = "",
    wide: WideOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the backups in a repository. A URL needs no cluster."""
    url, output = repository_url(url, dir), Output(json, wide)
    with located(url, dir) as where:
        catalog = BackupCatalog(where)
        backups = catalog.list(volume)
    output.table(
        {"backups": [asdict(each) for each in backups]},
        ("backup", "taken", "state", "+#size", "#data", "#added"),
        [
            (
                each.name,
                time_text(each.taken_at_ms),
                each.state
                + ", encrypted" * each.encrypted
                + ", by a copy" * bool(each.copied_at_ms),
                *map(format_size, (each.size_bytes, each.data_bytes, each.stored_bytes)),
            )
            for each in backups
        ],
        empty=f"There are no backups {volume and f'of {volume!r} '}in {url}.",
    )
    if catalog.keeps_versions:
        output.note(KEEPS_VERSIONS)
