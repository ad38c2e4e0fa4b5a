"""The options that narrow a list to one pool, or to some labels."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated, Protocol, TypeVar

import typer

from curve_py.client import Cluster
from curve_py.errors import NotFoundError
from curve_py.rules.labels import holds, parse_conditions
from curve_py.types import REPAIR_LABEL

if TYPE_CHECKING:
    from curve_py.records.pools import PoolInfo

PoolFilter = Annotated[str, typer.Option("--pool", help="List only those of this pool.")]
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


class _Labelled(Protocol):
    @property
    def pool(self) -> str: ...
    @property
    def labels(self) -> Mapping[str, str]: ...


_Item = TypeVar("_Item", bound=_Labelled)


def find_pool(cluster: Cluster, name: str) -> PoolInfo:
    """Raises NotFoundError, so that a mistyped filter does not look like an empty list."""
    for pool in cluster.pools():
        if pool.name == name:
            return pool
    raise NotFoundError(f"There is no pool '{name}'.", "See: curve pool list")


def selected(
    cluster: Cluster, items: Iterable[_Item], pool: str, labels: Sequence[str] | None
) -> list[_Item]:
    """Those that meet every condition. As with kubectl, commas also separate conditions."""
    if pool:
        find_pool(cluster, pool)
    conditions = parse_conditions(labels or ())
    return [
        item
        for item in items
        if pool in ("", item.pool) and all(holds(each, item.labels) for each in conditions)
    ]


def labels_text(labels: Mapping[str, str]) -> str:
    """Without the record of a repair, which `curve volume repair --last` shows."""
    return ", ".join(f"{k}={v}" for k, v in sorted(labels.items()) if k != REPAIR_LABEL) or "-"
