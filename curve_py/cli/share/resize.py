"""curve share resize NAME SIZE."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.share.fields import not_served_line, share_fields
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.volume.size import rounding_lines, size_text
from curve_py.client import Cluster


def run(
    name: Annotated[str, Completes.SHARE],
    size: Annotated[
        str, typer.Argument(help="The new size, like 20GiB, or what to add: +5GiB."), ReadAs.SIZE
    ],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Grow a share, and wait until its file system has grown. It may be in use."""
    with Cluster.connect(dir) as cluster:
        share = cluster.shares().resize(name, size)
        if not share.problem:
            share = cluster.shares().wait(name)
    Output(json).result(
        {"share": share_fields(share)},
        f"Share '{name}' has {size_text(share.size_bytes)} now.",
        *rounding_lines(size, share.size_bytes),
        *([not_served_line(share)] if share.problem else []),
    )
