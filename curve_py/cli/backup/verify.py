"""curve backup verify [VOLUME[@SNAPSHOT]] --from URL."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.backup.catalog import BackupCatalog, BackupInfo
from curve_py.backup.documents import DAMAGE_REMEDY
from curve_py.backup.reading import DeletedError
from curve_py.cli.backup.options import (
    FromOption,
    KeyOption,
    RateOption,
    needless_key,
    reachable_cluster,
    repository_url,
)
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.errors import NotFoundError

_DAMAGED = 3


def run(
    name: Annotated[
        str, typer.Argument(metavar="[VOLUME[@SNAPSHOT]]", help="By default all backups.")
    ] = "",
    url: FromOption = "",
    key_file: KeyOption = None,
    rate: RateOption = "0",
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Read backups in full, and name each missing or corrupt object. A URL needs no cluster.

    An encrypted backup is checked without its key; with the key, it is also decrypted. The exit
    code is 3 if a backup is damaged or incomplete. No new backup builds on damage that it finds.
    """
    output, url = Output(json), repository_url(url, dir)
    results, lines = [], []
    with reachable_cluster(dir) as cluster, output.progress(of_bytes=True) as show:
        catalog = BackupCatalog(url, cluster, tell=output.note)
        backups = [catalog.get(name)] if "@" in name else catalog.list(name)
        for each in backups:
            if key_file and each.state == "complete" and not each.encrypted:
                output.warn(needless_key(each.name))
            unique_name = f"{each.name.partition('@')[0]}@{each.backup_id}"
            try:
                problems = catalog.verify(
                    unique_name, key_file=key_file, rate=rate, progress=partial(show, each.name)
                )
            except (NotFoundError, DeletedError):
                if "@" in name or _is_kept(catalog, each):
                    raise
                # Only the backup that is being read is kept, so a later one may have expired.
                output.note(f"Backup '{each.name}' was deleted meanwhile.")
                continue
            results.append({"name": each.name, "backup_id": each.backup_id, "problems": problems})
            lines.append(f"Backup '{each.name}' {'is not intact:' if problems else 'is intact.'}")
            lines += [f"  {problem}" for problem in problems]
            if problems and each.state in ("complete", "damaged"):
                lines.append(f"  {DAMAGE_REMEDY}")
    if not results:
        raise NotFoundError("There is no backup to verify.", "See: curve backup list")
    is_intact = not any(result["problems"] for result in results)
    output.result({"intact": is_intact, "backups": results}, *lines)
    if not is_intact:
        raise typer.Exit(_DAMAGED)


def _is_kept(catalog: BackupCatalog, backup: BackupInfo) -> bool:
    present = catalog.list(backup.name.partition("@")[0])
    return any(each.backup_id == backup.backup_id and each.state != "deleting" for each in present)
