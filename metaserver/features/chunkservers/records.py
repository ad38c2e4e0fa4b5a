"""The records of chunkservers."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from metaserver.domain.log_version import LOG_0_3, since


class ChunkserverLife(StrEnum):
    """What the operator wants of a chunkserver. Whether it answers is not in the replicated
    state.
    """

    IN_SERVICE = "in_service"
    DRAINING = "draining"  # to be emptied; nothing new goes there
    REMOVED = "removed"  # for good: its store id is never let in again (R1)


@since(LOG_0_3, "shared_disk")
@dataclass(frozen=True, slots=True)
class Chunkserver:
    store_id: bytes
    data_address: str  # IP:PORT
    admin_address: str
    http_address: str
    zone: str
    server: str
    capacity_bytes: int
    registered_at_ms: int
    life: ChunkserverLife = ChunkserverLife.IN_SERVICE
    disk_class: str = ""  # empty: unknown
    maintenance_until_ms: int = 0  # not 0: it is in maintenance
    shared_disk: str = ""  # stores of one server with the same name here are on one disk

    @property
    def is_removed(self) -> bool:
        return self.life is ChunkserverLife.REMOVED


@dataclass(frozen=True, slots=True)
class Silence:
    """How long a chunkserver has sent no heartbeat, as successive leaders have added it up.

    It is a duration and not a time, because the leaders' clocks may differ.
    """

    store_id: bytes
    silent_ms: int


@dataclass(frozen=True, slots=True)
class StoreMark:
    """How far a store has come (R19). Only the store itself interprets the mark."""

    store_id: bytes
    mark: bytes
