"""The records of pools and their copysets."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from curve_py.records.qos import NO_LIMITS, QosLimits
from metaserver.domain.log_version import LOG_0_7, since
from metaserver.features.chunkservers.records import Chunkserver

DEFAULT_POOL = "default"


class FailureDomain(StrEnum):
    ZONE = "zone"
    SERVER = "server"
    CHUNKSERVER = "chunkserver"

    def is_wider_than(self, other: FailureDomain) -> bool:
        levels = list(FailureDomain)
        return levels.index(self) < levels.index(other)


class Locality(StrEnum):
    """What makes a replica near to a client (domain/locality.py)."""

    OFF = "off"
    ZONE = "zone"
    HOST = "host"  # and then the zone


class Growth(StrEnum):
    """Whether a pool gains copysets by itself when disks are added."""

    UNSTATED = "unstated"  # its original count decides (growth.py)
    AUTOMATIC = "automatic"
    MANUAL = "manual"


@since(LOG_0_7, "used_quota_bytes", "volume_quota", "default_qos", "max_qos", "min_replicas")
@dataclass(frozen=True, slots=True)
class PoolSettings:
    """What an operator can change about a pool. Zero or empty means none."""

    disk_class: str = ""
    quota_bytes: int = 0
    overcommit_percent: int = 0
    trash_seconds: int = 0
    used_quota_bytes: int = 0
    volume_quota: int = 0
    default_qos: QosLimits = NO_LIMITS  # of each volume, like the next
    max_qos: QosLimits = NO_LIMITS
    min_replicas: int = 0  # 1: one of two replicas may go on alone (R28); 0: only a majority

    def accepts(self, chunkserver: Chunkserver) -> bool:
        return self.disk_class in ("", chunkserver.disk_class)


NO_SETTINGS = PoolSettings()


@dataclass(frozen=True, slots=True)
class DeletedPool:
    """Kept for ever, because a store with replicas of the pool may return at any time."""

    pool_id: int
    name: str


@since(LOG_0_7, "has_doubts")
@dataclass(frozen=True, slots=True)
class Pool:
    pool_id: int
    name: str
    copyset_count: int  # power of two
    replica_count: int  # a goal: after a change, its copysets follow one replica at a time
    failure_domain: FailureDomain
    created_at_ms: int
    version: int
    # Stores that have not confirmed the genesis of their copysets from `previous_count` on (R1).
    unformed: tuple[bytes, ...]
    original_count: int = 0  # the copyset count before it first grew; 0 if it never grew
    previous_count: int = 0  # the count before it last grew; these copysets are formed
    growth: Growth = Growth.UNSTATED
    settings: PoolSettings = NO_SETTINGS
    locality: Locality = Locality.OFF
    has_doubts: bool = False  # some of its copysets are `doubted`

    @property
    def breaks_ties(self) -> bool:
        return self.settings.min_replicas == 1

    @property
    def is_ready(self) -> bool:
        """The copysets that it was created with are formed."""
        return not self.unformed or self.previous_count > 0

    @property
    def usable_count(self) -> int:
        """The copysets that volumes may use: all but those that growth is still forming."""
        return self.previous_count if self.unformed and self.previous_count else self.copyset_count

    def unformed_for(self, copyset_id: int) -> tuple[bytes, ...]:
        """The stores that may still get a genesis that includes this copyset."""
        return self.unformed if copyset_id & 0xFFFFFFFF >= self.previous_count else ()


@dataclass(frozen=True, slots=True)
class VolumeIds:
    """A range of ids that is reserved for a pool's next volumes.

    The ids of the pool's deleted volumes are then neighbours, which a copyset can remember as one
    range.
    """

    pool_id: int
    at_once: int  # so many are taken when there are none left
    next_id: int = 0
    left: int = 0


@since(LOG_0_7, "alone_since_ms", "doubted")
@dataclass(frozen=True, slots=True)
class Copyset:
    copyset_id: int  # pool id << 32 | index
    replicas: tuple[bytes, ...]  # store ids of the full members
    preferred_leader: bytes
    version: int
    preference_told: bool = True  # its configuration has `preferred_leader`
    pinned: bool = False  # that replica is near to the clients, so the balancer leaves it alone
    alone_since_ms: int = 0  # not 0: a tie-break has left it one replica at this time (R28)
    doubted: bool = (
        False  # after a restore or rescue of the metadata, either of two replicas may be stale
    )

    @property
    def may_be_stale(self) -> bool:
        """Whether one of its replicas may have gone on without another (R28)."""
        return self.doubted or self.alone_since_ms != 0
