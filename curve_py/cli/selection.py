"""The options that narrow a list to one pool or project, or to some labels."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from curve_py.base.types import REPAIR_LABEL
from curve_py.cli.completion import Completes
from curve_py.client import Cluster
from curve_py.client.core.calls import run

if TYPE_CHECKING:
    from curve_py.records.pools import PoolInfo
    from curve_py.rules.selection import Selection

PoolFilter = Annotated[
    str, typer.Option("--pool", help="List only those of this pool."), Completes.POOL
]
ProjectFilter = Annotated[
    str, typer.Option("--project", help="List only those of this project."), Completes.PROJECT
]
LabelFilter = Annotated[
    list[str] | None,
    typer.Option(
        "--label",
        "-l",
        metavar="KEY=VALUE",
        help="List only those with this label; also KEY or KEY!=VALUE. Repeatable.",
        show_default=False,
    ),
]


def find_pool(cluster: Cluster, name: str) -> PoolInfo:
    """Raises NotFoundError."""
    from curve_py.client.pools import operations  # too slow for a --help

    return run(cluster.client, operations.get_pool(name))


def selection(cluster: Cluster, pool: str, labels: Sequence[str] | None = None) -> Selection:
    """Raises NotFoundError or InvalidError."""
    from curve_py.client.pools import operations  # too slow for a --help

    return run(cluster.client, operations.selection(pool, labels or ()))


def labels_text(labels: Mapping[str, str]) -> str:
    """Without the record of a repair, which `curve volume repair --last` shows."""
    return ", ".join(f"{k}={v}" for k, v in sorted(labels.items()) if k != REPAIR_LABEL) or "-"
