"""The records of one cluster's side of a mirror."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Schedule

SNAPSHOT_MARK = "mirror:"  # and the mirror's name, in place of the name of a snapshot's schedule


class MirrorRole(StrEnum):
    PRIMARY = "primary"
    DEMOTING = "demoting"  # its final round is not sent yet
    STANDBY = "standby"
    RESYNCING = "resyncing"  # its diverged data is not in snapshots yet
    ENDING = "ending"  # it has no volumes, and has yet to leave the repository


@dataclass(frozen=True, slots=True)
class MirrorPlace:
    """What makes a volume a member of a mirror."""

    name: str
    key: str  # the same in both clusters
    barred: bool = False  # only the mirror's worker may use the volume
    share: Share | None = None  # of a barred share, which no server has
    unfinished: bool = False  # it holds nothing but a part of its first round


@dataclass(frozen=True, slots=True)
class RoundPart:
    key: str
    snapshot_id: int = 0  # 0 while a standby applies the round


@dataclass(frozen=True, slots=True)
class Round:
    """All volumes of a mirror at one point in time."""

    round_id: str
    taken_at_ms: int
    document: str = ""  # its object in the repository, once it is sent
    sha256: str = ""
    final: bool = False
    full: bool = False
    parts: tuple[RoundPart, ...] = ()  # a standby has them only for its newest round

    @property
    def number(self) -> int:
        return int(self.round_id.partition("-")[0])

    def snapshot_id(self, key: str) -> int:
        return next((part.snapshot_id for part in self.parts if part.key == key), 0)


@dataclass(frozen=True, slots=True)
class Mirror:
    name: str
    mirror_id: str  # random, and the same in both clusters
    site: str  # random
    transfer_id: int  # it has the repository, and stays as long as the mirror
    role: MirrorRole
    schedule: Schedule
    pool_name: str
    since_ms: int  # of its role
    created_at_ms: int
    copied_at_ms: int = 0  # of the cluster then; a later copy of the cluster must not go on
    version: int = 0
    token: int = 0  # changes whenever the work of a worker that has the old one must not count
    rounds: tuple[Round, ...] = ()  # that are sent or applied, oldest first
    current: Round | None = None  # that is being sent or applied
    skipped: tuple[Round, ...] = ()  # the primary's rounds before that one, for a standby
    cursor: str = ""  # the worker's note of how far that round is
    synced_at_ms: int = 0  # the time of the standby's data
    is_handed_over: bool = False  # this standby has applied the other side's final round
    halted: str = ""  # why it waits for a person

    @property
    def head(self) -> Round | None:
        return self.rounds[-1] if self.rounds else None

    @property
    def is_sending(self) -> bool:
        return self.role in (MirrorRole.PRIMARY, MirrorRole.DEMOTING)

    @property
    def holder(self) -> str:
        """The name on its worker's attachments."""
        return f"task {self.transfer_id} (mirror) pass {self.token}"


@dataclass(frozen=True, slots=True)
class MirrorCloned:
    volume_ids: tuple[int, ...]
    round_at_ms: int
