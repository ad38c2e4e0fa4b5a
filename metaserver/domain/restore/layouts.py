"""Infers the layout of volumes that are newer than the backup, from where their chunks lie.

Volumes that share layers form a family, and a family has one layout. A candidate *fits* if it sends
every observed chunk to the copyset that has it. The stripe unit only orders the bytes within
chunks, so it leaves no trace and the operator has to state it. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import count as naturals

from curve_py.placement import copyset_index, region_of
from curve_py.types import CHUNK_BYTES, REGION_CHUNKS, STRIPE_COUNT_MAX
from metaserver.domain.entities import Volume
from metaserver.domain.restore.survey import NEW_LAYER_BIT, Survey

Stripes = tuple[int, int]  # the unit in bytes, and the count
UNSTRIPED: Stripes = CHUNK_BYTES, 1
_INDEX_MASK = 0xFFFFFFFF


@dataclass(frozen=True, slots=True)
class Layout:
    placement_id: int
    copyset_count: int
    stripe_unit_bytes: int = CHUNK_BYTES
    stripe_count: int = 1
    region_chunks: int = REGION_CHUNKS

    def index_of(self, region: int) -> int:
        return copyset_index(self.placement_id, region, self.copyset_count)


def families(survey: Survey, volume_ids: Iterable[int]) -> list[list[int]]:
    """Groups the volumes, together with every id that their layers mention. Each is sorted."""
    family_of: dict[int, set[int]] = {}
    for volume_id in volume_ids:
        ids = {i for x in survey.layers(volume_id) for i in (x.layer_id, x.owner_id, x.name_id)}
        parts = [family_of.setdefault(i, {i}) for i in ids - {0}]
        largest = max(parts, key=len)
        for part in parts:
            if part is not largest:
                largest |= part
                family_of.update(dict.fromkeys(part, largest))
    distinct = {id(family): family for family in family_of.values()}.values()
    return sorted(sorted(i for i in family if i < NEW_LAYER_BIT) for family in distinct)


class Footprint:
    """The copysets and chunks of one family."""

    def __init__(self, survey: Survey, family: Sequence[int], counts: Sequence[int]) -> None:
        """`counts`: the numbers of copysets that the pool may have had, in rising order."""
        self._family = family
        self._indexes = {c & _INDEX_MASK for i in family for c in survey.traces(i)}
        self._chunks = {(c & _INDEX_MASK, chunk) for i in family for c, chunk in survey.chunks(i)}
        # A larger count could fit by chance. The smallest that covers all data cannot be wrong.
        self._counts = [count for count in counts if count > max(self._indexes)]

    def infer(self, stripes: Stripes, others: Iterable[Layout]) -> Layout | None:
        """`others` are the layouts that a flattened clone may have inherited."""
        for layout in self._own(stripes):
            if self._fits(layout):
                return layout
        unit_bytes, stripe_count = stripes
        for layout in others:
            if (layout.stripe_unit_bytes, layout.stripe_count) == stripes and self._is_exact(
                layout
            ):
                return layout
        if len(self._indexes) > 1:
            return None
        # Within one region, all placements that select the same copyset are equivalent.
        layouts = (Layout(i, self._counts[0], unit_bytes, stripe_count) for i in naturals(1))
        layout = next(each for each in layouts if each.index_of(0) in self._indexes)
        return layout if self._fits(layout) else None

    def stripe_counts(self, layout: Layout | None) -> list[int]:
        """The counts above 1 that fit, with this placement or else with one of the family's own."""
        found: set[int] = set()
        for base in [layout] if layout else self._own(UNSTRIPED):
            for count in range(2, STRIPE_COUNT_MAX + 1):
                if not self._chunks or base.index_of(count - 1) not in self._indexes:
                    break
                if self._fits(replace(base, stripe_count=count)):
                    found.add(count)
        return sorted(found)

    def _own(self, stripes: Stripes) -> Iterator[Layout]:
        return (Layout(i, count, *stripes) for i in self._family for count in self._counts)

    def _fits(self, layout: Layout) -> bool:
        return layout.index_of(0) in self._indexes and all(
            layout.index_of(region_of(chunk, layout.stripe_count, layout.region_chunks)) == index
            for index, chunk in self._chunks
        )

    def _is_exact(self, layout: Layout) -> bool:
        """Whether it fits, and at some size reaches exactly the copysets that know the family."""
        if layout.copyset_count <= max(self._indexes) or not self._fits(layout):
            return False
        reached: set[int] = set()
        regions = naturals()
        while reached < self._indexes:
            reached.add(layout.index_of(next(regions)))
        return reached == self._indexes


def size_with(volume: Volume, chunk: int) -> int:
    """The volume's size if it has this chunk, and otherwise the end of the chunk's row."""
    row, column = divmod(chunk, volume.stripe_count)
    row_bytes = volume.stripe_count * CHUNK_BYTES
    first_byte = row * row_bytes + column * volume.stripe_unit_bytes
    return volume.size_bytes if first_byte < volume.size_bytes else (row + 1) * row_bytes
