"""curve metadata list --from URL."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.backup import metadata
from curve_py.backup.repository import Repository
from curve_py.cli.backup.options import (
    FromOption,
    located,
)
from curve_py.cli.options import AnyDirOption, JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text


def run(
    url: FromOption = "",
    wide: WideOption = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """List the metadata backups in a repository. A URL needs no cluster."""
    with located(url, dir) as where:
        repository = Repository(where)
        backups = metadata.list_backups(repository)
    Output(json, wide).table(
        {"backups": [asdict(each) for each in backups]},
        ("backup", "created", "+cluster", "encrypted"),
        [
            (
                each.name,
                time_text(each.created_at_ms),
                each.cluster_id,
                "yes" if each.encrypted else "no",
            )
            for each in backups
        ],
        empty=f"There are no metadata backups in {repository.url}.",
    )
