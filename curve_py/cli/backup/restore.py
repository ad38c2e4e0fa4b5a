"""curve backup restore VOLUME[@SNAPSHOT] (NEW | --output FILE) --from URL."""

from __future__ import annotations

import contextlib
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli import origins, repeat
from curve_py.cli.backup.options import (
    FromOption,
    KeyOption,
    LargerSizeOption,
    RateOption,
    WaitOption,
    located,
    needless_key,
    reachable_cluster,
    repository_url,
)
from curve_py.cli.idle_options import Idle
from curve_py.cli.options import AnyDirOption, JsonOption, PoolOption
from curve_py.cli.output import Output
from curve_py.cli.selection import labels_text
from curve_py.cli.snapshot.fields import time_text
from curve_py.cli.task.transfers import report_load
from curve_py.cli.traits import volume_traits
from curve_py.cli.verb import verb
from curve_py.client import Cluster, VolumeInfo
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import CurveError, InvalidError
from curve_py.local.running import check_running
from curve_py.rules import inheritance
from curve_py.transfers.jobs.allocator import keep_buffers

_DAMAGED = 3


@verb(
    repeatable=True,
    refuses_increments=True,
    idle=[
        Idle(
            "if_needed",
            when=lambda values: values["file"],
            why="with --output, because a file does not say which backup it holds",
        ),
        Idle(
            "wait",
            when=lambda values: values["file"] and not values["wait"],
            why="with --output, because this command itself writes the file",
        ),
    ],
)
def run(
    backup: Annotated[
        str,
        typer.Argument(
            metavar="VOLUME[@SNAPSHOT]", help="A volume alone means its newest complete backup."
        ),
    ],
    name: Annotated[str, typer.Argument(metavar="[NEW]", help="Name of the new volume.")] = "",
    url: FromOption = "",
    file: Annotated[
        Path | None,
        typer.Option(
            "--output",
            metavar="FILE",
            help="Write a raw file instead of a volume.",
            show_default=False,
        ),
    ] = None,
    key_file: KeyOption = None,
    size: LargerSizeOption = None,
    pool: PoolOption = "",
    rate: RateOption = "0",
    wait: WaitOption = False,
    skip_damaged: Annotated[
        bool,
        typer.Option(
            "--skip-damaged",
            help="With --output: leave zeros for what cannot be read, and exit with 3.",
        ),
    ] = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a volume from a backup, or write the backup into a raw file without a cluster.

    The volume can be attached and written at once. Reads fetch what they need, and the rest loads
    in the background. An interrupted restore into a file resumes when it is repeated.
    """
    if bool(name) == (file is not None) or "/" in name:
        raise InvalidError(
            "A backup is restored into a volume or into a file.",
            "Give either the name of a new volume or --output FILE.",
        )
    if file == Path("-"):
        raise InvalidError(
            "A backup cannot be written to the standard output.", "Give --output a file's name."
        )
    if skip_damaged if name else (size or pool):
        raise InvalidError(
            "--size and --pool are only for a volume, and --skip-damaged is only for --output."
        )
    keep_buffers()
    output, url = Output(json), repository_url(url, dir)
    asked = backup

    def choose(cluster: Cluster | None) -> tuple[str, list[str]]:
        is_volume = asked and "@" not in asked
        chosen, notes = _newest(asked, url, cluster) if is_volume else (asked, [])
        if key_file:
            _warn_if_plain(output, chosen, url, dir)
        return chosen, notes

    if file is None:
        check_running(ClusterDirectory(dir))
        with Cluster.connect(dir) as cluster:
            backup, notes = choose(cluster)

            def restore() -> VolumeInfo:
                for note in notes:
                    output.note(note)
                return cluster.backups().restore(
                    backup,
                    name,
                    url,
                    key_file=key_file,
                    size=size,
                    pool=pool,
                    rate=rate,
                    tell=output.warn,
                )

            def traits(found: VolumeInfo) -> repeat.Traits:
                return {
                    **origins.restore_traits(cluster, found, url, backup, or_older=backup != asked),
                    **volume_traits(found, size, pool),
                }

            volume, changed = repeat.create(
                f"Volume '{name}'",
                restore,
                partial(cluster.volumes().get, name),
                traits,
                is_unfinished=lambda found: found.load_id,
                remedy=origins.REMEDY,
            )
            remarks = inheritance.sentence("restore"), _labels_line(volume)
            report_load(cluster, volume, output, *remarks, wait=wait, changed=changed)
        return
    from curve_py.backup.catalog import BackupCatalog  # only a file needs this slow import

    with reachable_cluster(dir) as witness, output.progress(of_bytes=True) as show:
        backup, notes = choose(witness)
        for note in notes:
            output.note(note)
        tell = output.warn if witness else output.note  # a foreign backup is told with --json too
        skipped = BackupCatalog(url, witness, tell=tell).restore_to_file(
            backup,
            file,
            key_file=key_file,
            rate=rate,
            skip_damaged=skip_damaged,
            progress=partial(show, backup),
        )
    output.result(
        {
            "file": str(file),
            "skipped": [{"offset": at, "length": length} for at, length in skipped],
            "changed": True,
        },
        f"Backup '{backup}' is written to {file}.",
        *(
            f"The {length} bytes at offset {at} are lost, and read as zeros."
            for at, length in skipped
        ),
    )
    if skipped:
        raise typer.Exit(_DAMAGED)


def _newest(volume: str, url: str, cluster: Cluster | None) -> tuple[str, list[str]]:
    """Returns the backup's unique name, and sentences about the choice."""
    from curve_py.backup.catalog import BackupCatalog

    notes: list[str] = []
    found = BackupCatalog(url, cluster, tell=notes.append).newest(volume)
    sentence = f"The newest complete backup is '{found.name}', of {time_text(found.taken_at_ms)}."
    return f"{found.name.partition('@')[0]}@{found.backup_id}", [sentence, *notes]


def _warn_if_plain(output: Output, backup: str, url: str, directory: Path | None) -> None:
    from curve_py.backup.catalog import BackupCatalog

    with contextlib.suppress(CurveError), located(url, directory) as where:  # the restore says why
        found = BackupCatalog(where).get(backup)
        if found.state == "complete" and not found.encrypted:
            output.warn(needless_key(backup))


def _labels_line(volume: VolumeInfo) -> str:
    if volume.labels:
        return f"It has these labels from the backup: {labels_text(volume.labels)}"
    return "The backup has no labels for it. If a policy selects by label, see: curve volume label"
