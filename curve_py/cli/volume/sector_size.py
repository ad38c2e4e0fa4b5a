"""curve volume sector-size NAME BYTES."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.typed_values import ReadAs
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.local.exports.exports import Exports


def run(
    name: Annotated[str, Completes.VOLUME],
    size: Annotated[str, typer.Argument(metavar="BYTES", help="512 or 4096."), ReadAs.SIZE],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Change the sector size of a detached volume.

    The data stays as it is, so the change can be undone.
    """
    Exports(ClusterDirectory(dir)).release(name)
    with Cluster.connect(dir) as cluster:
        before = cluster.volumes().get(name)
        volume = cluster.volumes().set_sector_size(name, size)
    lines = [f"Volume '{name}' has sectors of {volume.sector_bytes} bytes."]
    if volume.sector_bytes != before.sector_bytes and volume.content != "new":
        lines.append(
            command_text(
                "If its partitions are missing now, or its file system does not mount, go back "
                "with: curve volume sector-size {} {}",
                name,
                before.sector_bytes,
            )
        )
    Output(json).result({"volume": volume_fields(volume)}, *lines)
