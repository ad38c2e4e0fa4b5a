"""curve backup create VOLUME@SNAPSHOT --to URL."""

from __future__ import annotations

import contextlib
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.backup.catalog import BackupCatalog, BackupInfo
from curve_py.backup.named import stored_key
from curve_py.cli import repeat
from curve_py.cli.backup.options import (
    BackupArgument,
    EncryptOption,
    RateOption,
    ToOption,
)
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import wait_for
from curve_py.cli.verb import verb
from curve_py.client import Cluster
from curve_py.errors import CurveError
from curve_py.parsing.sizes import format_size


@verb(repeatable=True)
def run(
    snapshot: Annotated[BackupArgument, Completes.SNAPSHOT],
    to: ToOption,
    key_file: EncryptOption = None,
    rate: RateOption = "0",
    full: Annotated[
        bool, typer.Option("--full", help="Share no data with earlier backups.")
    ] = False,
    wait: Annotated[bool, typer.Option(help="Wait until the backup is complete.")] = True,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Copy a snapshot into a bucket or a directory.

    Only changed blocks are sent if the snapshot of an earlier backup still exists. The cluster goes
    on if the command is interrupted, and repeating the command resumes a backup that has failed.
    """
    output = Output(json)
    with Cluster.connect(dir) as cluster:
        known = _complete_backup(cluster, snapshot, to)
        if known and not known.base and repeat.if_needed():
            full = False  # the cluster then accepts the one that is there
        task = cluster.backups().create(snapshot, to, key_file=key_file, rate=rate, full=full)
        if not (key_file or stored_key(task.url, cluster.client.call)):
            output.note("The backup is not encrypted, because its repository has no key.")
        if not wait:
            sentence = f"Task {task.task_id} backs up '{snapshot}'. See: curve task list"
            return output.result({"task": asdict(task), "changed": not known}, sentence)
        task = wait_for(cluster, task.task_id, output)
    what = f"of changes since '{task.base}'" if task.base else "in full"
    stored = f"It stores {format_size(task.done_bytes)} {what} as {format_size(task.stored_bytes)}."
    return output.result(
        {"task": asdict(task), "changed": not known},
        f"Backup '{snapshot}' is complete in {task.url}.",
        "It was there already. Nothing was changed." if known else stored,
    )


def _complete_backup(cluster: Cluster, snapshot: str, url: str) -> BackupInfo | None:
    with contextlib.suppress(CurveError):  # the backup itself says what is wrong
        found = BackupCatalog(url, cluster).get(snapshot)
        taken_at_ms = cluster.snapshots().get(snapshot).created_at_ms
        if found.state == "complete" and found.taken_at_ms == taken_at_ms:
            return found
    return None
