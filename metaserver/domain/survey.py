"""What the chunkservers know about the cluster, and the port through which a restore asks them.

The records hold only facts; the other files of this package draw the conclusions. Any thread.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Protocol

from metaserver.domain.ports import ChunkserverGateway
from metaserver.features.attachments.records import Fence
from metaserver.features.chunkservers.records import Chunkserver

NEW_LAYER_BIT = 1 << 63  # set in the id of a layer that is numbered by a serial


@dataclass(frozen=True, slots=True)
class SeenReplica:
    term: int = 0
    last_index: int = 0
    can_vote: bool = True
    voters: tuple[bytes, ...] = ()  # only of a leader whose configuration is committed
    learners: tuple[bytes, ...] = ()  # likewise


@dataclass(frozen=True, slots=True)
class SeenStore:
    chunkserver: Chunkserver
    replicas: Mapping[int, SeenReplica]  # by copyset
    topology_version: int = 0
    features: int = 0  # enabled


@dataclass(frozen=True, slots=True)
class SeenLayer:
    """As DescribedLayer in chunkserver.proto."""

    layer_id: int
    parent_id: int
    owner_id: int
    name_id: int
    serial: int = 0
    loading: bool = False
    base_chunks: int = 0

    @property
    def is_snapshot(self) -> bool:
        return not self.loading and self.name_id not in (0, self.owner_id)


@dataclass(frozen=True, slots=True)
class Horizon:
    """What a copyset keeps in place of pruned tombstones (native/copyset/state/fences.h)."""

    closed_through_id: int = 0
    version: int = 0
    listed_through_id: int = 0


@dataclass(frozen=True)
class Contents:
    """What the leader of one copyset knows about volumes."""

    fences: Mapping[int, Fence] = field(default_factory=dict)
    deleted: tuple[tuple[int, int], ...] = ()  # sorted, inclusive ranges of ids
    layers: Mapping[int, SeenLayer] = field(default_factory=dict)
    chunks: Mapping[int, tuple[int, int]] = field(default_factory=dict)  # by layer: lowest, highest
    enrolled: frozenset[int] = frozenset()  # ids whose record only says that they are not deleted
    horizon: Horizon = field(default_factory=Horizon)

    @cached_property
    def named(self) -> dict[int, SeenLayer]:
        return {layer.name_id: layer for layer in self.layers.values() if layer.name_id}

    @cached_property
    def volume_ids(self) -> set[int]:
        """The volumes and snapshots that have a fence, a layer or data here."""
        plain = (i for i in self.chunks if i < NEW_LAYER_BIT and i not in self.layers)
        return {*self.fences, *self.named, *plain}

    def chain(self, volume_id: int) -> Iterator[SeenLayer]:
        """The layers that a read of the volume passes, from its own downwards."""
        layer: SeenLayer | None
        layer = self.named.get(volume_id) or SeenLayer(volume_id, 0, volume_id, volume_id)
        while layer:
            yield layer
            layer = self.layers.get(layer.parent_id)


class Survey:
    def __init__(self, stores: Mapping[bytes, SeenStore], contents: Mapping[int, Contents]) -> None:
        """`contents` has exactly the copysets that have a leader."""
        self.stores = stores
        self.contents = contents
        self.leaders = leaders_of(stores)
        self.holders: dict[int, dict[bytes, SeenReplica]] = {}  # by copyset
        for store_id, store in stores.items():
            for copyset_id, replica in store.replicas.items():
                self.holders.setdefault(copyset_id, {})[store_id] = replica
        traces: dict[int, dict[int, Contents]] = defaultdict(dict)
        for copyset_id, each in sorted(contents.items()):
            for volume_id in each.volume_ids:
                traces[volume_id][copyset_id] = each
        self._traces = dict(traces)
        self._closed_through_id = max(
            (c.horizon.closed_through_id for c in contents.values()), default=0
        )
        self.pruned_ids: set[int] = set()  # deleted, as the restore concludes from their absence
        self._deleted: list[tuple[int, int]] = []
        for first, last in sorted({ids for each in contents.values() for ids in each.deleted}):
            # The end never falls, so the last range that begins at or before an id decides.
            self._deleted.append((first, max(last, self._deleted[-1][1] if self._deleted else 0)))

    def voters(self, copyset_id: int) -> tuple[bytes, ...]:
        """Empty if the copyset has no leader."""
        leader = self.leaders.get(copyset_id)
        return self.holders[copyset_id][leader].voters if leader else ()

    def demoted(self, copyset_id: int) -> bytes:
        """The learner of a leader that is the only voter, as after a tie-break (R28); or empty."""
        leader = self.leaders.get(copyset_id)
        seen = self.holders[copyset_id][leader] if leader else SeenReplica()
        return seen.learners[0] if len(seen.voters) == 1 and seen.learners else b""

    def volume_ids(self) -> list[int]:
        return sorted(self._traces)

    def traces(self, volume_id: int) -> Mapping[int, Contents]:
        """The copysets that know the volume, by id."""
        return self._traces.get(volume_id, {})

    def pool_of(self, volume_id: int) -> int:
        return next(iter(self._traces[volume_id])) >> 32

    def layers(self, volume_id: int) -> Iterator[SeenLayer]:
        """The volume's chain in each copyset that knows it."""
        for contents in self.traces(volume_id).values():
            yield from contents.chain(volume_id)

    def chunks(self, volume_id: int) -> set[tuple[int, int]]:
        """Pairs of a copyset and a chunk that has data of the volume, with the highest chunk."""
        return {
            (copyset_id, chunk)
            for copyset_id, contents in self.traces(volume_id).items()
            for layer in contents.chain(volume_id)
            for chunk in contents.chunks.get(layer.layer_id, ())
        }

    def last_chunk(self, volume_id: int) -> int:
        """The highest chunk with data, or 0."""
        return max((chunk for _, chunk in self.chunks(volume_id)), default=0)

    def deleted_below(self, volume_id: int) -> Iterator[int]:
        """The ids that are deleted or may be, in falling order."""
        for first, last in reversed([(1, self._closed_through_id), *self._deleted]):
            end = min(max(last, self._closed_through_id), volume_id - 1)
            ids = range(end, first - 1, -1)
            yield from (i for i in ids if i not in self._traces or self.is_deleted(i))
            volume_id = min(volume_id, first)

    def is_deleted(self, volume_id: int) -> bool:
        """One copyset is proof enough, because a deletion is sent only after it is committed."""
        if volume_id in self.pruned_ids:
            return True
        position = bisect_right(self._deleted, volume_id, key=lambda ids: ids[0])
        return position > 0 and volume_id <= self._deleted[position - 1][1]


def leaders_of(stores: Mapping[bytes, SeenStore]) -> dict[int, bytes]:
    """By copyset. Of two stores that claim to lead, the one with the higher term does."""
    claims = sorted(
        (replica.term, copyset_id, store_id)
        for store_id, store in stores.items()
        for copyset_id, replica in store.replicas.items()
        if replica.voters
    )
    return {copyset_id: store_id for _, copyset_id, store_id in claims}


class SurveyGateway(ChunkserverGateway, Protocol):
    """Both calls raise UnreachableError."""

    async def describe_store(self, store: Chunkserver) -> SeenStore: ...

    async def describe_copyset(self, leader: Chunkserver, copyset_id: int) -> Contents: ...


@dataclass(frozen=True, slots=True)
class HeldCopy:
    """A store's copy of the metadata."""

    stamp: bytes = b""  # empty: it has none
    content: bytes = b""


class CopyGateway(Protocol):
    """Both calls raise UnreachableError."""

    async def read_copy(self, store: Chunkserver, *, with_content: bool) -> HeldCopy: ...

    async def write_copy(
        self, store: Chunkserver, expected_stamp: bytes, copy: HeldCopy, *, appends: bool
    ) -> None: ...
