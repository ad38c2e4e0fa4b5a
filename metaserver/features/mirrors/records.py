"""The records of one cluster's side of a mirror."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from curve_py.base.types import POLICY_MARK
from curve_py.records.qos import NO_LIMITS, QosLimits
from metaserver.domain.log_version import LOG_0_4, since
from metaserver.features.shares.records import Share
from metaserver.features.snapshots.records import Schedule

SNAPSHOT_MARK = "mirror:"  # and the mirror's name, in place of the name of a snapshot's schedule
UNSENT_ROUND = "000000-00000000"  # the id of a fallback that the snapshots of a resync form


class MirrorRole(StrEnum):
    PRIMARY = "primary"
    DEMOTING = "demoting"  # its final round is not sent yet
    STANDBY = "standby"
    RESYNCING = "resyncing"  # its diverged data is not in snapshots yet
    ENDING = "ending"  # it has no volumes, and has yet to leave the repository


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class MemberSchedule:
    """What the other cluster may know of a schedule, as in the message MirrorSchedule."""

    name: str
    every_seconds: int
    keep: int
    backs_up: bool = False
    repository_name: str = ""
    encrypted: bool = False
    keep_backups: int = 0
    bytes_per_second: int = 0

    @property
    def policy(self) -> str:
        return self.name.removeprefix(POLICY_MARK) if self.name.startswith(POLICY_MARK) else ""


@since(LOG_0_4)
@dataclass(frozen=True, slots=True)
class MemberSettings:
    qos: QosLimits = NO_LIMITS
    networks: tuple[str, ...] = ()  # of a share
    schedules: tuple[MemberSchedule, ...] = ()


@dataclass(frozen=True, slots=True)
class FormerPlace:
    """What marks a volume that has left a mirror without a command for that in this cluster."""

    name: str
    returns: bool = False  # it went to the trash, and joins again when it is restored


@dataclass(frozen=True, slots=True)
class MirrorPlace:
    """What makes a volume a member of a mirror."""

    name: str
    key: str  # the same in both clusters
    barred: bool = False  # only the mirror's worker may use the volume
    share: Share | None = None  # of a barred share, which no server has
    unfinished: bool = False  # it holds nothing but a part of its first round
    # Of a standby, those that it has followed last. Of a primary, the schedules that it lacks.
    settings: MemberSettings | None = None
    # The name that it should have, but that another volume had when this one was promoted.
    wanted_name: str = ""
    # If a user has renamed this standby, the name that it has in the last round.
    renamed_from: str = ""


@since(LOG_0_4, "name", "settings")
@dataclass(frozen=True, slots=True)
class RoundPart:
    key: str
    snapshot_id: int = 0  # 0 while a standby applies the round, and once it is given up
    name: str = ""  # of the volume at the cut, like its settings
    settings: MemberSettings | None = None


@since(LOG_0_4, "torn")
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
    # The snapshots of this fallback may show the middle of a round.
    torn: bool = False

    @property
    def has_snapshots(self) -> bool:
        return any(part.snapshot_id for part in self.parts)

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
    # This transfer names the repository, and stays as long as the mirror.
    transfer_id: int
    role: MirrorRole
    schedule: Schedule
    pool_name: str
    since_ms: int  # when it took its present role
    created_at_ms: int
    # The cluster's `copied_at_ms` when the mirror was created. A later copy of the cluster has
    # another value, and must not continue the mirror.
    copied_at_ms: int = 0
    version: int = 0
    # It changes whenever the work of a worker that has the old token must no longer count.
    token: int = 0
    rounds: tuple[Round, ...] = ()  # the sent or applied rounds, oldest first
    current: Round | None = None  # the round that is being sent or applied
    skipped: tuple[Round, ...] = ()  # on a standby, the primary's rounds before `current`
    cursor: str = ""  # the worker's note of how far that round is
    synced_at_ms: int = 0  # the time of the standby's data
    is_handed_over: bool = False  # this standby has applied the other side's final round
    halted: str = ""  # why the mirror waits for an operator
    fallback: Round | None = None  # a standby's own data, until it has a round of the primary

    @property
    def head(self) -> Round | None:
        return self.rounds[-1] if self.rounds else None

    @property
    def kept(self) -> Round | None:
        """The round to which a standby's volumes return when they are freed."""
        return self.head or (None if self.halted else self.fallback)

    @property
    def complete(self) -> Round | None:
        """The round that a promotion or a drill takes."""
        return None if self.kept and self.kept.torn else self.kept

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
