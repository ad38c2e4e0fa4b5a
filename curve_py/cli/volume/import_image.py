"""curve volume import NAME SOURCE."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.cli import origins, repeat
from curve_py.cli.backup.options import (
    LargerSizeOption,
    RateOption,
    WaitOption,
)
from curve_py.cli.options import DirOption, JsonOption, PoolOption, SectorSizeOption
from curve_py.cli.output import Output
from curve_py.cli.task.transfers import following, report_load
from curve_py.cli.traits import volume_traits
from curve_py.cli.verb import verb
from curve_py.client import Cluster, VolumeInfo
from curve_py.transfers.jobs.allocator import keep_buffers
from curve_py.transfers.sources.formats import FORMAT_WORDS


@verb(repeatable=True, refuses_increments=True)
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
        origin = origins.import_traits(cluster, found, source, image_format, sha256)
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
                remedy=origins.REMEDY,
            )
        report_load(cluster, volume, output, *choices, wait=wait, changed=changed)
