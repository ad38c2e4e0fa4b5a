"""Decides which items a list shows when it is narrowed to a pool or to labels.

The commands and the REST routes both filter with it. Pure, any thread.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Protocol, TypeVar

from curve_py.errors import InvalidError
from curve_py.rules.labels import holds, parse_conditions

if TYPE_CHECKING:
    from curve_py.records.chunkservers import ChunkserverInfo
    from curve_py.records.mirrors import MirrorInfo
    from curve_py.records.pools import PoolInfo

CONDITIONS_MAX = 64  # a metaserver tries each of them on every volume


class Labelled(Protocol):
    @property
    def pool(self) -> str: ...
    @property
    def labels(self) -> Mapping[str, str]: ...


Item = TypeVar("Item", bound=Labelled)


def is_selector(search: str) -> bool:
    """Whether the text of a search is meant as conditions on labels, valid or not. No name of a
    volume, a claim or a node has one of these characters.
    """
    return bool(re.search(r"[=!,(]", search))


class Selection:
    """The items of `pool`, or of all pools, whose labels meet every condition."""

    def __init__(self, pool: PoolInfo | None, labels: Sequence[str] = ()) -> None:
        """As with kubectl, commas also separate conditions. Raises InvalidError."""
        if (count := sum(text.count(",") + 1 for text in labels)) > CONDITIONS_MAX:
            raise InvalidError(
                f"A list takes at most {CONDITIONS_MAX} conditions on labels, not {count}.",
                "Give fewer, or give the volumes a common label.",
            )
        self._pool = pool
        self._conditions = parse_conditions(labels)

    def admits_labels(self, labels: Mapping[str, str]) -> bool:
        return all(holds(each, labels) for each in self._conditions)

    def of(self, items: Iterable[Item]) -> list[Item]:
        return [
            each for each in items if self._is_in(each.pool) and self.admits_labels(each.labels)
        ]

    def of_mirrors(self, mirrors: Iterable[MirrorInfo]) -> list[MirrorInfo]:
        return [each for each in mirrors if self._is_in(each.pool)]

    def of_chunkservers(self, chunkservers: Iterable[ChunkserverInfo]) -> list[ChunkserverInfo]:
        """A chunkserver belongs to each pool of which it holds a replica."""
        pool = self._pool
        return [each for each in chunkservers if pool is None or each.store_id in pool.store_ids]

    def _is_in(self, pool_name: str) -> bool:
        return self._pool is None or self._pool.name == pool_name
