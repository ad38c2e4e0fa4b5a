"""curve volume clone SOURCE NAME."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli import origins, repeat
from curve_py.cli.backup.options import LargerSizeOption
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption, NewLabelsOption
from curve_py.cli.output import Output
from curve_py.cli.traits import label_traits, volume_traits
from curve_py.cli.verb import verb
from curve_py.cli.volume.fields import volume_fields
from curve_py.cli.volume.left_behind import inheritance_lines
from curve_py.cli.volume.size import rounding_lines, size_text
from curve_py.client import Cluster, VolumeInfo
from curve_py.rules.labels import parse_labels


@verb(repeatable=True, refuses_increments=True)
def run(
    source: Annotated[
        str,
        typer.Argument(help="A snapshot VOLUME@NAME, or a volume as it is now."),
        Completes.VOLUME_OR_SNAPSHOT,
    ],
    name: str,
    size: LargerSizeOption = None,
    pool: Annotated[
        str, typer.Option(help="Copy it into this pool, in the background."), Completes.POOL
    ] = "",
    label: NewLabelsOption = None,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a volume with the content of a snapshot or a volume, without copying it.

    The clone is writable at once, and keeps its data when the source is deleted.
    """
    output, called = Output(json), f"Volume '{name}'"
    labels = parse_labels(label or ())

    def traits(found: VolumeInfo) -> repeat.Traits:
        return {
            **origins.clone_traits(cluster, found, source),
            **volume_traits(found, size, pool),
            **label_traits(found, labels),
        }

    with Cluster.connect(dir) as cluster:
        make = partial(cluster.volumes().clone, source, name, size=size, pool=pool, labels=labels)
        find = partial(cluster.volumes().get, name)
        volume, changed = repeat.create(called, make, find, traits, remedy=origins.REMEDY)
        inherited = inheritance_lines(cluster, source, volume) if changed else []
    kind = "Share" if volume.is_share else "Volume"
    lines = [f"{kind} '{volume.name}' of {size_text(volume.size_bytes)} is cloned from '{source}'."]
    if volume.load_id:
        lines.append(command_text("It loads in the background: curve task wait {}", volume.load_id))
    if size:
        lines += rounding_lines(size, volume.size_bytes, volume.sector_bytes)
    repeat.report(output, called, changed, {"volume": volume_fields(volume)}, *lines, *inherited)
