"""What snapshots and clones need from the outside; adapters implement it (like ports.py).

The calls are those about layers in chunkserver.proto, and the copy of an image. Thread: the asyncio
loop.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from operator import add
from typing import NamedTuple, Protocol

from metaserver.domain.ports import CopysetOutcome
from metaserver.features.chunkservers.records import Chunkserver


class LayerStep(StrEnum):
    HOLD = "hold"
    CUT = "cut"
    BRANCH = "branch"
    FLATTEN = "flatten"
    LOAD = "load"


class LayerItem(NamedTuple):
    copyset_id: int
    volume_id: int
    snapshot_id: int = 0
    serial: int = 0
    base_chunks: int = 0  # not 0: the item is for LOAD


@dataclass(frozen=True, slots=True)
class Hold:
    hold_id: int = 0  # 0: there is none
    duration_ms: int = 0


NO_HOLD = Hold()


class LayerGateway(Protocol):
    """Orders to the copysets that one chunkserver leads. All raise UnreachableError."""

    async def change_layers(
        self, store: Chunkserver, step: LayerStep, items: Sequence[LayerItem], hold: Hold = NO_HOLD
    ) -> CopysetOutcome:
        """Answered once it is applied."""
        ...

    async def layer_serials(self, store: Chunkserver, copyset_id: int) -> dict[int, int] | None:
        """The serial of each volume and snapshot that has a layer; None if the store does not lead
        the copyset.
        """
        ...

    async def freed_bytes(
        self, store: Chunkserver, items: Sequence[LayerItem]
    ) -> tuple[CopysetOutcome, list[int]]:
        """Which copysets the store leads, and what deleting each item's snapshot would free."""
        ...


class OwnerSpace(NamedTuple):
    """The space of the layers that one volume has written."""

    total_bytes: int
    head_bytes: int  # the layer that it writes
    shared_bytes: int  # the layers that its clones read
    live_bytes: int  # what it would take without snapshots and clones
    live_unshared_bytes: int  # of that, in the layers that no clone reads

    def plus(self, other: OwnerSpace) -> OwnerSpace:
        return OwnerSpace(*map(add, self, other))


@dataclass(frozen=True, slots=True)
class StoreCount:
    counted: Sequence[int]  # copysets
    postponed: Sequence[int]  # the store wants another call for these
    used_bytes: int
    owners: Mapping[int, OwnerSpace]  # by data id; 0 stands for dropped layers


class SpaceGateway(Protocol):
    async def count_space(self, store: Chunkserver, copyset_ids: Sequence[int]) -> StoreCount:
        """Counts the space of the store's replicas of these copysets. Raises UnreachableError."""
        ...


class ImageCopier(Protocol):
    async def copy(self, snapshot_name: str, volume_name: str) -> None:
        """Writes the snapshot's allocated ranges into the volume. Raises CurveError."""
        ...
