"""The settings, the space and the placement of pools."""

from __future__ import annotations

from dataclasses import dataclass, field

from curve_py.records.qos import NO_LIMITS, QosLimits


@dataclass(frozen=True, slots=True)
class PoolInfo:
    pool_id: int
    name: str
    state: str  # forming, ready
    copyset_count: int
    replica_count: int
    volume_count: int
    store_ids: tuple[str, ...]
    created_at_ms: int
    failure_domain: str = ""  # zone, server, chunkserver
    copysets_sharing_server: int = 0  # copysets with two replicas on one server
    copysets_sharing_zone: int = 0  # with two in one zone, in a pool that was promised zones
    shared_servers: tuple[str, ...] = ()
    shared_zones: tuple[str, ...] = ()
    placement_warning: str = ""  # what is shared, and the remedy; "": nothing is
    auto_grow: bool = False  # it gains copysets by itself when disks are added
    copysets_forming: int = 0  # of `copyset_count`: added by growth, and not usable yet
    advised_copyset_count: int = 0  # for the disks in service
    disk_class: str = ""  # "": it uses all disks
    quota_bytes: int = 0  # the limit of `provisioned_bytes`; 0: none
    overcommit_percent: int = 0  # likewise, as a share of `capacity_bytes`
    trash_seconds: int = 0  # how long a deleted volume is kept
    provisioned_bytes: int = 0  # the sizes of its volumes and shares
    capacity_bytes: int = 0  # the data that fits on its disks, with all replicas kept apart
    provisionable_bytes: int | None = None  # how much more its limits admit; None: it has none
    trash_count: int = 0
    trash_bytes: int = 0  # the sizes of the volumes in its trash
    replicas_misplaced: int = 0  # on disks of another class
    replicas_fewest: int = 0  # that one of its copysets has; `replica_count` unless that changes
    replicas_most: int = 0
    locality: str = "off"  # off, zone, host
    # Bytes of one replica. They change with each write, so comparisons ignore them.
    used_bytes: int | None = field(default=None, compare=False)  # None: not known yet
    free_bytes: int | None = field(default=None, compare=False)  # still writable
    disk_free_bytes: int | None = field(default=None, compare=False)  # without limits
    used_quota_bytes: int = 0  # the limit of `used_bytes`; 0: none
    volume_quota: int = 0  # the limit of `volume_count`
    default_qos: QosLimits = NO_LIMITS  # of each volume
    max_qos: QosLimits = NO_LIMITS
    min_replicas: int = 0  # the fewest with which I/O goes on: a majority, or 1 of 2
    # With replicas, reserve, headroom and WAL. None: not known yet.
    raw_bytes_per_usable_byte: float | None = field(default=None, compare=False)


def majority_of(replica_count: int) -> int:
    return replica_count // 2 + 1
