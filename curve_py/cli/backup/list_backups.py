"""curve backup list [VOLUME] --from URL."""

from __future__ import annotations

import sys
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.backup.catalog import BackupCatalog, BackupInfo, BackupPage
from curve_py.cli.backup.options import (
    KEEPS_VERSIONS,
    FromOption,
    located,
    repository_url,
)
from curve_py.cli.completion import Completes
from curve_py.cli.options import AnyDirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.parsing.sizes import format_size

_TERMINAL_ROWS = 1000


def run(
    volume: Annotated[
        str, typer.Argument(help="List only this volume's backups."), Completes.VOLUME
    ] = "",
    url: FromOption = "",
    limit: Annotated[
        int | None,
        typer.Option(
            min=0,
            help=f"List at most so many; 0: all. A table on a terminal has {_TERMINAL_ROWS:,}.",
            show_default=False,
        ),
    ] = None,
    after: Annotated[
        str, typer.Option(metavar="PLACE", help="Continue where the previous page has ended.")
    ] = "",
    wide: WideOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the backups in a repository. A URL needs no cluster."""
    url, output = repository_url(url, dir), Output(json, wide)
    if limit is None and sys.stdout.isatty() and not json:
        limit = _TERMINAL_ROWS
    with located(url, dir) as where:
        catalog = BackupCatalog(where)
        if limit or after:
            page = catalog.page(volume, after=after, limit=limit or sys.maxsize)
        else:
            page = BackupPage(tuple(catalog.list(volume)), None)
    is_shared = len({each.cluster_id for each in page.backups} - {""}) > 1

    def state_text(backup: BackupInfo) -> str:
        text = backup.state
        if backup.encrypted:
            text += ", encrypted"
        if backup.copied_at_ms:
            text += ", by a copy"
        if is_shared and backup.cluster_id:
            text += f", of {backup.cluster_name} ({backup.cluster_id[:8]})"
        return text

    output.table(
        asdict(page),
        ("backup", "taken", "state", "+#size", "#data", "#added"),
        [
            (
                each.name,
                time_text(each.taken_at_ms),
                state_text(each),
                *map(format_size, (each.size_bytes, each.data_bytes, each.stored_bytes)),
            )
            for each in page.backups
        ],
        empty=f"There are no {after and 'more '}backups {volume and f'of {volume!r} '}in {url}.",
    )
    if page.next:
        output.note(f"There are more backups. Continue with --after {page.next}")
    if catalog.keeps_versions:
        output.note(KEEPS_VERSIONS)
