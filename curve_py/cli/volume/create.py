"""curve volume create NAME SIZE."""

from __future__ import annotations

from functools import partial
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.options import (
    DirOption,
    JsonOption,
    NewLabelsOption,
    PoolOption,
    SectorSizeOption,
    StripeCountOption,
    StripeUnitOption,
)
from curve_py.cli.output import Output
from curve_py.cli.traits import label_traits, stripe_traits, volume_traits
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.verb import verb
from curve_py.cli.volume.fields import volume_fields
from curve_py.cli.volume.size import HEADER_LINE, rounding_lines, size_text
from curve_py.client import Cluster, VolumeInfo
from curve_py.linux.luks.header import HEADER_BYTES, LABEL
from curve_py.parsing.sizes import parse_size
from curve_py.rules.labels import parse_labels


@verb(repeatable=True)
def run(
    name: str,
    size: Annotated[
        str,
        typer.Argument(
            help="Like 10GiB, 500MB or 1.5T; rounded up to 4 KiB unless it is whole sectors."
        ),
        ReadAs.SIZE,
    ],
    stripe_unit: StripeUnitOption = "16MiB",
    stripe_count: StripeCountOption = 1,
    pool: PoolOption = "",
    sector_size: SectorSizeOption = None,
    label: NewLabelsOption = None,
    encrypted: Annotated[
        bool,
        typer.Option(
            "--encrypted", help="Add space for a LUKS2 header; attaching needs --key-file."
        ),
    ] = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Create a thin volume."""
    header_bytes = HEADER_BYTES if encrypted else 0
    called, labels = f"Volume '{name}'", parse_labels(label or ())

    def traits(found: VolumeInfo) -> repeat.Traits:
        return {
            "being a share": (found.is_share, False),
            **volume_traits(found, size, pool, sector_size, header_bytes),
            **stripe_traits(found, stripe_unit, stripe_count),
            "encryption": (LABEL in found.labels, encrypted or None),
            **label_traits(found, labels),
        }

    with Cluster.connect(dir) as cluster:
        make = partial(
            cluster.volumes().create,
            name,
            size,
            stripe_unit_bytes=parse_size(stripe_unit),
            stripe_count=stripe_count,
            pool=pool,
            labels=labels,
            encrypted=encrypted,
            sector_size=sector_size,
        )
        volume, changed = repeat.create(called, make, partial(cluster.volumes().get, name), traits)
    lines = [f"Volume '{volume.name}' of {size_text(volume.size_bytes)} is made."]
    if encrypted:
        lines.append(HEADER_LINE)
    lines += rounding_lines(size, volume.size_bytes - header_bytes, volume.sector_bytes)
    repeat.report(Output(json), called, changed, {"volume": volume_fields(volume)}, *lines)
