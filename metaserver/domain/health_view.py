"""What is known of chunkservers and replicas at one moment, as the scheduler sees it.

Frozen records, made by service/health.py from heartbeats. Must not know: protobuf, clocks. Pure,
any thread.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass, field
from enum import StrEnum


class StoreState(StrEnum):
    UNKNOWN = "unknown"  # this leader is new and has not heard from it
    UP = "up"
    DOWN = "down"  # silent; may come back
    GONE = "gone"  # silent for so long that its replicas are rebuilt elsewhere
    FAILED = "failed"  # it says itself that it serves nothing any more

    @property
    def is_lost(self) -> bool:
        """What it holds is to be rebuilt elsewhere."""
        return self in (StoreState.GONE, StoreState.FAILED)


@dataclass(frozen=True, slots=True)
class StoreView:
    state: StoreState
    why: str = ""  # of any state but up, in words that follow the chunkserver's name
    stalled: bool = False  # silent for longer than a target of a move may be
    capacity_bytes: int = 0
    # Also what is set aside for writes on their way (R8), without replicas that are to go.
    used_bytes: int = 0
    # Copysets of which it holds a replica, as it reports itself.
    reported: Container[int] = frozenset()
    deaf: bool = False  # it is up and takes no orders
    unfit: bool = False  # its peers do not hand leadership to it
    disk: str = ""  # that it has found under itself
    kept_bytes: int = 0  # of its capacity: the reserve and the headroom
    returning_bytes: int = 0  # of the replicas that are to go, and still take space
    full: bool = False  # it refuses writes that need new space


@dataclass(frozen=True, slots=True)
class CopysetView:
    leader: bytes | None = None  # None: nobody has reported to lead it lately
    # Members that serve: their chunkserver is up and the replica is neither damaged, nor being
    # filled, nor apart, nor lagging.
    healthy: frozenset[bytes] = frozenset()
    size_bytes: int = 0  # of one replica
    # Who leads it by what its followers say, and has reached no metaserver lately.
    unheard_leader: bytes | None = None
    # Members that are up, and that neither hear the leader nor are heard by it.
    apart: frozenset[bytes] = frozenset()
    contradicted: bool = False  # R19: a replica has stopped, and may be the only one with some data
    # R21: members that no move may drop, because they may have the last copy of a sector.
    kept: frozenset[bytes] = frozenset()


NO_STORE = StoreView(StoreState.UNKNOWN)
NO_COPYSET = CopysetView()


@dataclass(frozen=True, slots=True)
class HealthView:
    stores: Mapping[bytes, StoreView] = field(default_factory=dict)
    copysets: Mapping[int, CopysetView] = field(default_factory=dict)
    # Bytes that the target of a move has, by copyset.
    filled_bytes: Mapping[int, int] = field(default_factory=dict)
    # For how long the target of a move, and nobody else, has held it up; by copyset.
    still_seconds: Mapping[int, float] = field(default_factory=dict)
    # The space that the target of a move uses for it, by copyset. Sparse blocks take more space
    # than `filled_bytes` counts.
    taken_bytes: Mapping[int, int] = field(default_factory=dict)

    def store(self, store_id: bytes) -> StoreView:
        return self.stores.get(store_id, NO_STORE)

    def copyset(self, copyset_id: int) -> CopysetView:
        return self.copysets.get(copyset_id, NO_COPYSET)
