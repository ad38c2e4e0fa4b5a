"""curve volume clone SOURCE NAME."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.backup.options import LargerSizeOption
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.volume.fields import volume_fields
from curve_py.cli.volume.left_behind import inheritance_lines
from curve_py.cli.volume.size import rounding_lines, size_text
from curve_py.client import Cluster


def run(
    source: Annotated[
        str, typer.Argument(help="A snapshot VOLUME@NAME, or a volume as it is now.")
    ],
    name: str,
    size: LargerSizeOption = None,
    pool: Annotated[str, typer.Option(help="Copy it into this pool, in the background.")] = "",
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a volume with the content of a snapshot or a volume, without copying it.

    The clone is writable at once, and keeps its data when the source is deleted.
    """
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().clone(source, name, size=size, pool=pool)
        inherited = inheritance_lines(cluster, source, volume)
    Output(json).result(
        {"volume": volume_fields(volume)},
        f"{'Share' if volume.is_share else 'Volume'} '{volume.name}' of "
        f"{size_text(volume.size_bytes)} is cloned from '{source}'.",
        *[f"It loads in the background: curve task wait {volume.load_id}"] * bool(volume.load_id),
        *(rounding_lines(size, volume.size_bytes, volume.sector_bytes) if size else ()),
        *inherited,
    )
