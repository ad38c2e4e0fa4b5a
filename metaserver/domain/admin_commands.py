"""The commands about names, the trash, the settings of pools, disk classes and maintenance.

They follow the rules of commands.py. Any thread.
"""

from __future__ import annotations

from dataclasses import dataclass

from metaserver.domain.entities import PoolSettings
from metaserver.domain.log_version import LOG_0_2, since


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RenameVolume:
    request_id: bytes
    name: str  # either
    volume_id: int  # or
    new_name: str


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RestoreVolume:
    request_id: bytes
    name: str
    volume_id: int
    new_name: str = ""  # empty: the name that it had
    at_ms: int = 0  # its schedules run next one interval after this


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class PurgeVolume:
    request_id: bytes
    name: str
    volume_id: int


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ExpireVolume:
    """Purges the volume only if it is in the trash, and its retention has ended by `at_ms`."""

    volume_id: int
    at_ms: int
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdatePool:
    request_id: bytes
    name: str
    settings: PoolSettings
    changed: tuple[str, ...]  # the fields of `settings` to set


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeletePool:
    request_id: bytes
    at_ms: int
    name: str


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetDiskClass:
    store_ids: tuple[bytes, ...]
    disk_class: str
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class SetMaintenance:
    request_id: bytes
    store_ids: tuple[bytes, ...]
    until_ms: int  # 0 ends it


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ExpireMaintenance:
    """Ends the maintenance only if its time is over at `at_ms`."""

    store_id: bytes
    at_ms: int
    request_id: bytes = b""


AdminCommand = (
    RenameVolume
    | RestoreVolume
    | PurgeVolume
    | ExpireVolume
    | UpdatePool
    | DeletePool
    | SetDiskClass
    | SetMaintenance
    | ExpireMaintenance
)
