"""The commands about backups and loads: a part of commands.py, under its rules.

Any thread.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from curve_py.incarnation import Incarnation
from metaserver.domain.entities import Schedule
from metaserver.domain.log_version import LOG_0_2, LOG_0_3, since
from metaserver.domain.transfer_records import DamagedBackup, Progress, Remote


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CreateBackup:
    request_id: bytes
    at_ms: int
    name: str  # of the snapshot; either
    snapshot_id: int  # or
    remote: Remote
    full: bool = False


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ReportTransfer:
    """Saves how far a run has come. With `ended`, it is done, or has failed if it has an error."""

    at_ms: int
    transfer_id: int
    run: int
    progress: Progress
    ended: bool = False
    request_id: bytes = b""


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class CancelTransfer:
    request_id: bytes
    at_ms: int
    transfer_id: int
    readers_fenced: bool = False  # of a load: the deletions above its base are applied (R17)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RetryTransfer:
    request_id: bytes
    transfer_id: int
    secrets: str = field(repr=False)


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class ScheduleMetadata:
    request_id: bytes
    at_ms: int
    schedule: Schedule | None = None


@since(LOG_0_2)
@dataclass(frozen=True, slots=True)
class RunMetadataSchedule:
    at_ms: int
    request_id: bytes = b""


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class NoteBackupDamage:
    damaged: tuple[DamagedBackup, ...]
    intact: tuple[str, ...]
    request_id: bytes = b""


@since(LOG_0_3)
@dataclass(frozen=True, slots=True)
class RenewBackupClaim:
    volume_id: int
    token: str
    dropped: tuple[str, ...]
    incarnation: Incarnation
    request_id: bytes = b""


TransferCommand = (
    CreateBackup
    | NoteBackupDamage
    | RenewBackupClaim
    | ReportTransfer
    | CancelTransfer
    | RetryTransfer
    | ScheduleMetadata
    | RunMetadataSchedule
)
