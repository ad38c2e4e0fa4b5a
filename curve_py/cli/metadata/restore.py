"""curve metadata restore: brings a cluster back after all its metaservers were lost."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Annotated

import typer
import zstandard

from curve_py.backup import metadata
from curve_py.base.types import CHUNK_BYTES
from curve_py.cli.backup.options import KeyOption, needless_key
from curve_py.cli.completion import Completes
from curve_py.cli.idle_options import Takes
from curve_py.cli.options import AnyDirOption, JsonOption, seconds_option
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.client.discovery.resolve import resolve
from curve_py.errors import InvalidError
from curve_py.local.restoring import started_for_restore
from curve_py.parsing.sizes import parse_size
from curve_py.proto import restore_pb2 as pb
from curve_py.rules.restore_report import STORES, report_lines
from curve_py.service.meta_client import MetaClient

_BACKUP_BYTES_MAX = 60 << 20  # compressed; it travels in one message


@verb(refuses_increments=True)
def run(
    url: Annotated[
        str,
        typer.Option(
            "--from",
            metavar="URL",
            help="Take a backup from here, and not the copy on the stores.",
            show_default=False,
        ),
        Completes.REPOSITORY,
    ] = "",
    name: Annotated[
        str, typer.Argument(help="As in `curve metadata list`; by default the newest backup.")
    ] = "",
    key_file: KeyOption = None,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Only print the report. No client is fenced.")
    ] = False,
    stripes: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ID=UNIT:COUNT",
            help="The stripes of a volume that is newer than the backup, like 17=64KiB:4.",
        ),
        Takes.ONE_VALUE_PER_KEY,
    ] = None,
    placement: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ID=NUMBER",
            help="Another of the placements that the report lists for a volume, like 17=12.",
        ),
        Takes.ONE_VALUE_PER_KEY,
    ] = None,
    skip_unknown: Annotated[
        bool, typer.Option("--skip-unknown", help="Leave out volumes whose layout is unknown.")
    ] = False,
    allow_missing: Annotated[
        bool, typer.Option("--allow-missing", help="Go on without chunkservers that are down.")
    ] = False,
    timeout: Annotated[
        float, seconds_option(meaning="How long to wait for the chunkservers.", least=0, most=3600)
    ] = 30,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Restore the metadata from the stores or a backup, after all metaservers were lost.

    It needs new metaservers, which `curve init --restore` sets up; in a directory of `curve up`,
    this command starts them. Every attachment ends. Read docs/guides/recovery.md first.
    """
    output = Output(json)
    if not url and (name or key_file):
        raise InvalidError(
            "A backup's name and --key-file need --from.",
            "Add --from URL, or leave them out to restore from the copy on the stores.",
        )
    stated = [_parse_stripes(text) for text in stripes or ()]
    placements = dict(map(_parse_placement, placement or ()))
    addresses, credential = resolve(dir, None, None)
    source, cluster_id, content = STORES, "", b""
    if url:
        backup, pieces = metadata.fetch(url, name, key_file)
        if key_file and not backup.encrypted:
            output.warn(needless_key(backup.name))
        name, cluster_id, content = backup.name, backup.cluster_id, _compressed(pieces)
        source = f"backup {name}"
    request = pb.RestoreMetadataRequest(
        backup=content,
        stripes=stated,
        placements=placements,
        wait_seconds=round(timeout),
        dry_run=dry_run,
        allow_missing=allow_missing,
        skip_unknown=skip_unknown,
    )
    with (
        started_for_restore(ClusterDirectory(dir), cluster_id),
        MetaClient(addresses, credential) as client,
    ):
        output.note(f"Comparing the metadata from {source} with the chunkservers.")
        report: pb.RestoreReport = client.call("RestoreMetadata", request)
    output.result(
        {
            "backup": name,
            "dry_run": dry_run,
            "already_restored": report.already_restored,
            "differences": [
                {"kind": d.kind, "subject": d.subject, "text": d.text, "remedy": d.remedy}
                for d in report.differences
            ],
            "omitted_count": report.omitted_count,
        },
        *report_lines(report, source, dry_run),
    )


def _parse_stripes(text: str) -> pb.StatedStripes:
    match = re.fullmatch(r"([0-9]{1,19})=(.+):([0-9]{1,9})", text)
    if not match or parse_size(match[2]) > CHUNK_BYTES:
        raise InvalidError(
            f"'{text}' is not a volume id with a stripe unit of up to 16 MiB and a stripe count.",
            "Write it like 17=64KiB:4.",
        )
    return pb.StatedStripes(
        volume_id=int(match[1]), unit_bytes=parse_size(match[2]), count=int(match[3])
    )


def _parse_placement(text: str) -> tuple[int, int]:
    match = re.fullmatch(r"([0-9]{1,19})=([1-9][0-9]{0,18})", text)
    if not match:
        raise InvalidError(
            f"'{text}' is not a volume id with a placement.",
            "Write it like 17=12, with the numbers of a `placement_assumed` line in the report.",
        )
    return int(match[1]), int(match[2])


def _compressed(pieces: Iterable[bytes]) -> bytes:
    stream = zstandard.ZstdCompressor(level=9).compressobj()
    data = b"".join(map(stream.compress, pieces)) + stream.flush()
    if len(data) > _BACKUP_BYTES_MAX:
        raise InvalidError(
            f"The compressed backup has {len(data)} bytes; a restore takes {_BACKUP_BYTES_MAX}.",
            "Name a smaller backup.",
        )
    return data
