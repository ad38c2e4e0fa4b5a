"""curve backup show VOLUME@SNAPSHOT --from URL."""

from __future__ import annotations

from dataclasses import asdict

from curve_py.backup.catalog import BackupCatalog
from curve_py.cli.backup.options import (
    BackupArgument,
    FromOption,
    located,
)
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.tables import PROPERTIES
from curve_py.parsing.sizes import format_size


def run(
    name: BackupArgument,
    url: FromOption = "",
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Show one backup. A URL needs no cluster."""
    with located(url, dir) as where:
        backup = BackupCatalog(where).get(name)
    rows = [
        ("name", backup.name),
        ("id", backup.backup_id),
        ("state", backup.state),
        ("cluster", f"{backup.cluster_name} ({backup.cluster_id})" if backup.cluster_id else ""),
        ("snapshot taken", time_text(backup.taken_at_ms)),
        ("written", time_text(backup.written_at_ms)),
        (
            "size of the " + ("share" if backup.of_share else "volume"),
            format_size(backup.size_bytes),
        ),
        ("data", format_size(backup.data_bytes)),
        ("added to the repository", format_size(backup.stored_bytes)),
        ("incremental since", backup.base),
        ("encrypted", "yes" if backup.encrypted else "no"),
        ("schedule", backup.schedule),
        ("by the cluster's copy of", time_text(backup.copied_at_ms) if backup.copied_at_ms else ""),
        ("group", backup.group),
        *(("label", f"{key}={value}") for key, value in sorted(backup.labels.items())),
    ]
    Output(json).table({"backup": asdict(backup)}, PROPERTIES, [r for r in rows if r[1]])
