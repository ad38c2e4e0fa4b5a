"""curve volume import NAME SOURCE."""

from __future__ import annotations

import os
from functools import partial
from typing import Annotated
from urllib.parse import unquote, urlsplit

import typer

from curve_py.cli import repeat
from curve_py.cli.backup.options import (
    LargerSizeOption,
    RateOption,
    WaitOption,
)
from curve_py.cli.options import DirOption, JsonOption, PoolOption, SectorSizeOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import following, report_load
from curve_py.cli.traits import source_traits, volume_traits
from curve_py.client import Cluster, VolumeInfo
from curve_py.jobs.allocator import keep_buffers
from curve_py.proto.transfer_pb2 import Transfer
from curve_py.sources.formats import FORMAT_WORDS
from curve_py.user_files import expand_home


def run(
    name: str,
    source: Annotated[str, typer.Argument(help="A file, or an http://, https:// or s3:// URL.")],
    image_format: Annotated[
        str,
        typer.Option(
            "--format", metavar="FORMAT", help=f"{FORMAT_WORDS}. By default it is detected."
        ),
    ] = "",
    sha256: Annotated[
        str, typer.Option(metavar="DIGEST", help="Refuse the file unless it has this digest.")
    ] = "",
    size: LargerSizeOption = None,
    pool: PoolOption = "",
    sector_size: SectorSizeOption = None,
    rate: RateOption = "0",
    wait: WaitOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a volume from a disk image.

    The image may be compressed with xz, gzip, zstd or bzip2, or be the only disk in a tar, OVA or
    ZIP archive. These, a local file and an image with --sha256 are loaded before the command
    returns. With any other URL, the volume can be used at once, and the image must stay unchanged
    until it is loaded.
    """
    keep_buffers()
    output, choices = Output(json), list[str]()

    def traits(found: VolumeInfo) -> repeat.Traits:
        compare = partial(_image_traits, source, sha256)
        origin = source_traits(cluster, found, source, compare, output)
        return {**origin, **volume_traits(found, size, pool, sector_size)}

    with Cluster.connect(dir) as cluster:
        with following(output) as progress:
            make = partial(
                cluster.volumes().import_image,
                name,
                source,
                image_format=image_format,
                sha256=sha256,
                size=size,
                pool=pool,
                rate=rate,
                progress=progress,
                sector_size=sector_size,
                explain=choices.append,
            )
            volume, changed = repeat.create(
                f"Volume '{name}'",
                make,
                partial(cluster.volumes().get, name),
                traits,
                is_unfinished=lambda found: found.load_id,
            )
        report_load(cluster, volume, output, *choices, wait=wait, changed=changed)


def _image_traits(source: str, sha256: str, task: Transfer) -> repeat.Traits:
    from curve_py.sources.pin import Pin  # too slow for a --help
    from curve_py.sources.staging import parse_sha256

    checked = task.imports and Pin.parse(task.imports).sha256
    return {
        "source": (_bare(task.url), _bare(source)),
        "checked digest": (checked, parse_sha256(sha256) or None),
    }


def _bare(source: str) -> str:
    """Without a URL's query and credentials, which expire and which the cluster does not show."""
    if "://" not in source:
        return os.path.abspath(expand_home(source))
    try:
        url = urlsplit(source)
    except ValueError:
        return source.partition("?")[0]
    host = "" if url.scheme == "file" else f"{url.scheme}://{url.netloc.rpartition('@')[2].lower()}"
    return host + unquote(url.path)
