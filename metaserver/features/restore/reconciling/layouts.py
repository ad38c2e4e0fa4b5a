"""Infers the layout of volumes that are newer than the backup, from where their chunks lie.

Volumes that share layers form a family, and a family has one layout. A candidate *fits* if it sends
every observed chunk to the copyset that has it. The stripe unit only orders the bytes within
chunks, so it leaves no trace and the operator has to state it.

A family's placement is the id of the volume that founded it. A flattened clone keeps that of a
volume which may be deleted by now, and the copy of an image has one of COPY_PLACEMENTS. Any other
placement that finds all data serves as well. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain, islice
from itertools import count as naturals

from curve_py.base.types import CHUNK_BYTES, REGION_CHUNKS, STRIPE_COUNT_MAX
from curve_py.rules.placement import copyset_index, region_of
from metaserver.domain.survey import NEW_LAYER_BIT, Survey
from metaserver.features.pools.records import Pool
from metaserver.features.snapshots.commands.image_copies import COPY_PLACEMENTS
from metaserver.features.volumes.records import Volume

Stripes = tuple[int, int]  # the unit in bytes, and the count
UNSTRIPED: Stripes = CHUNK_BYTES, 1
RIVALS_MAX = 8
_INDEX_MASK = 0xFFFFFFFF
_DELETED_IDS_MAX = 1 << 18  # that are tried as placements; a million tries take about two seconds
_SEARCH_BITS_MAX = 20  # a blind search must expect a fit within 2^20 tries
_CERTAIN_BITS = 48  # with so much evidence, no candidate fits by chance


@dataclass(frozen=True, slots=True)
class Layout:
    placement_id: int
    copyset_count: int
    stripe_unit_bytes: int = CHUNK_BYTES
    stripe_count: int = 1
    region_chunks: int = REGION_CHUNKS

    def index_of(self, region: int) -> int:
        return copyset_index(self.placement_id, region, self.copyset_count)


def possible_counts(pool: Pool, restored_at_ms: int) -> list[int]:
    """Returns the copyset counts that the pool may have had, in rising order. A pool that the
    backup knows never had fewer copysets than at its creation.
    """
    least = 1 if pool.created_at_ms == restored_at_ms else pool.original_count or pool.copyset_count
    return [1 << bit for bit in range(pool.copyset_count.bit_length()) if 1 << bit >= least]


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


@dataclass(frozen=True, slots=True)
class Stated:
    """What the operator has said about layouts, by volume."""

    stripes: Mapping[int, Stripes] = field(default_factory=dict)
    placements: Mapping[int, int] = field(default_factory=dict)


class _Evidence:
    """What the chunks of a family say about its regions, under one stripe count.

    A copyset reports only the lowest and the highest chunk of each layer. A region between those
    two is *doubtful* if no copyset has reported it: it may have data in that copyset.
    """

    def __init__(self, chunks: Iterable[tuple[int, int]], shape: Layout) -> None:
        width = shape.stripe_count
        self.homes = {(region_of(c, width, shape.region_chunks), index) for index, c in chunks}
        regions = {region for region, _ in self.homes}
        self.is_consistent = len(regions) == len(self.homes)
        self.bits = len(regions) * (shape.copyset_count.bit_length() - 1)
        self._spans: dict[int, range] = {}  # by index, in whole rows of regions
        for region, index in sorted(self.homes):
            first = region - region % width
            start = self._spans[index].start if index in self._spans else first
            self._spans[index] = range(start, first + width)
        self.doubtful = sorted(set().union(*self._spans.values()) - regions)

    def reading(self, layout: Layout) -> tuple[int, ...]:
        """Two layouts that fit and have the same reading show the same data."""
        homes = ((region, layout.index_of(region)) for region in self.doubtful)
        return tuple(index if r in self._spans.get(index, ()) else -1 for r, index in homes)


class Footprint:
    """The copysets and chunks of one family."""

    def __init__(self, survey: Survey, family: Sequence[int], counts: Sequence[int]) -> None:
        """`counts`: the numbers of copysets that the pool may have had, in rising order."""
        self._survey, self._family = survey, family
        self._indexes = {c & _INDEX_MASK for i in family for c in survey.traces(i)}
        self._chunks = {(c & _INDEX_MASK, chunk) for i in family for c, chunk in survey.chunks(i)}
        # A larger count could fit by chance. The smallest that covers all data cannot be wrong.
        self._count = next(count for count in counts if count > max(self._indexes))

    @property
    def copyset_count(self) -> int:
        return self._count

    @property
    def is_spread(self) -> bool:
        return len(self._indexes) > 1

    def placed(self, stripes: Stripes, placement_id: int) -> list[Layout]:
        """The layout that the operator has stated, if it fits."""
        return list(filter(self._fits, [Layout(placement_id, self._count, *stripes)]))

    def infer(self, stripes: Stripes, others: Iterable[Layout]) -> list[Layout]:
        """The layouts that fit best and would show different data, the most likely one first.

        `others` are the layouts that a flattened clone may have inherited.
        """
        own = [layout for layout in self._own(stripes) if self._fits(layout)]
        if self._has_founder() and (
            own or any(map(self._fits, self._own(UNSTRIPED))) or self.stripe_counts(None)
        ):
            return own[:1]
        inherited = (
            each
            for each in others
            if (each.stripe_unit_bytes, each.stripe_count) == stripes and self._fits(each)
        )
        shape = Layout(0, self._count, *stripes)
        evidence = _Evidence(self._chunks, shape)
        deleted = islice(self._survey.deleted_below(self._family[0]), _DELETED_IDS_MAX)
        earlier = self._search(shape, evidence, chain(deleted, COPY_PLACEMENTS))
        exact: dict[tuple[int, ...], Layout] = {}
        loose = {evidence.reading(layout): layout for layout in own[:1]}
        for layout in chain(own, inherited, earlier):
            if evidence.bits >= _CERTAIN_BITS:
                return [layout]
            is_exact, has_cuts = self._is_exact(layout), self._has_cuts(layout)
            if is_exact or has_cuts:
                found = exact if is_exact and has_cuts else loose
                found.setdefault(evidence.reading(layout), layout)
            if len(exact) >= (RIVALS_MAX if evidence.doubtful and self._count > 1 else 1):
                break
        if exact or loose or evidence.doubtful or evidence.bits > _SEARCH_BITS_MAX:
            return list((exact or loose).values())[:RIVALS_MAX]
        # Version 0.2.0 gave the copies of an image random placements.
        blind = self._search(shape, evidence, range(1, 8 << _SEARCH_BITS_MAX))
        return list(islice(filter(self._has_cuts, islice(blind, 10_000)), 1))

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
        return (Layout(i, self._count, *stripes) for i in self._family)

    def _has_founder(self) -> bool:
        """Whether its oldest volume is no clone, because it still reads its first layer."""
        oldest = self._family[0]
        traces = self._survey.traces(oldest).values()
        return bool(traces) and all(
            any(layer.layer_id == oldest for layer in each.chain(oldest)) for each in traces
        )

    def _search(self, shape: Layout, evidence: _Evidence, ids: Iterable[int]) -> Iterator[Layout]:
        """The layouts that fit, with these placements."""
        region, index = min(evidence.homes, default=(0, min(self._indexes)))
        for i in ids if evidence.is_consistent else ():
            if copyset_index(i, region, self._count) == index:
                yield from filter(self._fits, [replace(shape, placement_id=i)])

    @cached_property
    def _snapshots(self) -> set[tuple[int, frozenset[int]]]:
        """The highest chunk and the copysets of each snapshot."""
        survey = self._survey
        found = set()
        for i in self._family:
            if survey.is_deleted(i):
                continue
            if any(layer.is_snapshot for layer in islice(survey.layers(i), 1)):
                indexes = frozenset(copyset_id & _INDEX_MASK for copyset_id in survey.traces(i))
                found.add((survey.last_chunk(i), indexes))
        return found

    def _has_cuts(self, layout: Layout) -> bool:
        """Whether the snapshots reach only copysets that have them, also where they have no data.

        A snapshot that was interrupted lacks some of them under any layout.
        """
        return all(
            layout.index_of(region) in indexes
            for chunk, indexes in self._snapshots
            for region in range(1 + region_of(chunk, layout.stripe_count, layout.region_chunks))
        )

    def _fits(self, layout: Layout) -> bool:
        return layout.index_of(0) in self._indexes and all(
            layout.index_of(region_of(chunk, layout.stripe_count, layout.region_chunks)) == index
            for index, chunk in self._chunks
        )

    def _is_exact(self, layout: Layout) -> bool:
        """Whether at some size it reaches exactly the copysets that know the family."""
        if layout.copyset_count <= max(self._indexes):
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


def size_covering(volume: Volume, chunk: int) -> int:
    """The volume's size if it has all of this chunk's row, and otherwise the end of that row."""
    return max(volume.size_bytes, size_with(replace(volume, size_bytes=0), chunk))
