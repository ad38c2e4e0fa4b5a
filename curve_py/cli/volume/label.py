"""curve volume label NAME KEY=VALUE... KEY-..."""

from __future__ import annotations

from typing import Annotated

import typer

from curve_py.cli.completion import Completes
from curve_py.cli.options import DirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.selection import labels_text
from curve_py.cli.volume.fields import volume_fields
from curve_py.client import Cluster
from curve_py.rules.labels import parse_labels, split_labels


def run(
    name: Annotated[str, Completes.VOLUME],
    changes: Annotated[
        list[str], typer.Argument(metavar="KEY=VALUE...", help="KEY- removes a label.")
    ],
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Set or remove labels of a volume or a share. Policies select volumes by them."""
    changes = split_labels(changes)
    removals = [each for each in changes if each.endswith("-") and "=" not in each]
    labels = parse_labels([each for each in changes if each not in removals])
    with Cluster.connect(dir) as cluster:
        volume = cluster.volumes().label(name, labels, remove=[each[:-1] for each in removals])
    Output(json).result(
        {"volume": volume_fields(volume)},
        f"Volume '{name}' has these labels: {labels_text(volume.labels)}",
    )
