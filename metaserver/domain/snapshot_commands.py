"""The commands about snapshots, clones and schedules: a part of commands.py, under its rules.

Any thread.
"""

from __future__ import annotations

from dataclasses import dataclass

from metaserver.domain.entities import Schedule
from metaserver.domain.log_version import LOG_0_2, since


@dataclass(frozen=True, slots=True)
class NewSnapshot:
    volume_name: str  # either
    volume_id: int  # or
    name: str  # the part after "@"; a hidden snapshot needs none


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class BeginSnapshots:
    """Gives ids and serials to snapshots that are to show one point in time (R15)."""

    attempt: int  # random and above 0; it is also the id of the hold
    at_ms: int
    snapshots: tuple[NewSnapshot, ...]
    labels: tuple[tuple[str, str], ...] = ()  # sorted
    group: str = ""
    schedule: str = ""
    hidden: bool = False
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class FinishSnapshots:
    """Every copyset has applied the cuts of the attempt. Only this command has the client's request
    id, because one request may need several attempts.
    """

    request_id: bytes
    attempt: int


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class AbortSnapshots:
    """Deletes the snapshots of an attempt, unless it has finished."""

    attempt: int
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DeleteSnapshot:
    request_id: bytes
    name: str  # either
    snapshot_id: int  # or
    force: bool


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class MarkSnapshotDamaged:
    """A forced reconfiguration has lost its cut in some copyset."""

    snapshot_id: int
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class DiscardHidden:
    """Deletes a hidden snapshot or volume, unless a branch from it is under way."""

    volume_id: int
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CloneVolume:
    request_id: bytes
    at_ms: int
    source_name: str  # of a snapshot or a volume; either
    source_id: int  # or
    name: str
    size_bytes: int = 0  # 0: that of the source
    labels: tuple[tuple[str, str], ...] = ()  # sorted
    schedules: tuple[Schedule, ...] = ()
    base_id: int = 0  # if the source is a volume: the hidden snapshot that was taken for this clone
    pool_name: str = ""  # another pool than the source's


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RollbackVolume:
    request_id: bytes
    name: str  # of the snapshot; either
    snapshot_id: int  # or


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmBranched:
    """Every copyset has answered the volume's branch with this serial."""

    volume_id: int
    serial: int
    lost: bool = False  # some copyset does not have the snapshot
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class FlattenVolume:
    request_id: bytes
    name: str  # either
    volume_id: int  # or


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ConfirmFlattened:
    volume_id: int
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class UpdateSchedules:
    request_id: bytes
    at_ms: int
    name: str  # of the volume; either
    volume_id: int  # or
    put: tuple[Schedule, ...] = ()  # each replaces the schedule with its name
    remove: tuple[str, ...] = ()


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class NoteScheduleFailure:
    volume_id: int
    schedule: str
    failure: str
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class BeginImageCopy:
    """Creates the hidden volume into which the leader copies a snapshot that has many clones."""

    at_ms: int
    snapshot_id: int
    placement_id: int
    request_id: bytes = b""


SnapshotCommand = (
    BeginSnapshots
    | FinishSnapshots
    | AbortSnapshots
    | DeleteSnapshot
    | MarkSnapshotDamaged
    | DiscardHidden
    | CloneVolume
    | RollbackVolume
    | ConfirmBranched
    | FlattenVolume
    | ConfirmFlattened
    | UpdateSchedules
    | NoteScheduleFailure
    | BeginImageCopy
)
