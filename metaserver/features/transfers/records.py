"""The records of backups, loads, moves and flattenings, and the table that holds them."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import StrEnum

from metaserver.domain.log_version import LOG_0_3, LOG_0_4, LOG_0_6, LOG_0_7, since

ENDED_MAX = 200


class TransferKind(StrEnum):
    BACKUP = "backup"
    LOAD = "load"
    METADATA = "metadata"
    MIRROR = "mirror"  # users see its mirror instead
    MOVE = "move"  # of a volume to another pool
    FLATTEN = "flatten"  # since version 14 of the log; the leader runs it without a worker


class TransferState(StrEnum):
    ACTIVE = "active"
    FAILED = "failed"  # it stays until it is retried, cancelled or replaced
    DONE = "done"
    CANCELLED = "cancelled"


@dataclass(frozen=True, slots=True)
class Owner:
    """The key that has ordered a backup. Without a name, it is the cluster's secret."""

    key: str = ""
    created_at_ms: int = 0  # tells the key from a later one with its name


@since(LOG_0_4, "repository", "fixed_key")
@since(LOG_0_6, "found_key")
@since(LOG_0_3, "owner")
@dataclass(frozen=True, slots=True)
class Remote:
    """The other end of a transfer."""

    url: str
    secrets: str = field(default="", repr=False)  # sealed with the cluster's secret
    bytes_per_second: int = 0
    recipient: str = ""  # the public key for which backups are encrypted
    keep: int = 0  # of a schedule's backups; 0: as many as it keeps snapshots
    owner: Owner | None = None  # of a backup; none is recorded before version 10 of the log
    # The name of the repository, if it has one. `url` then repeats the name, and `secrets` holds at
    # most a data key.
    repository: str = ""
    fixed_key: bool = False  # of a mirror: it does not follow the repository's key
    # The key that a named repository had for this URL when the transfer was ordered. It stays when
    # that name is deleted.
    found_key: str = ""

    @property
    def place(self) -> str:
        """The URL without its query, which may hold a signature."""
        return self.url.partition("?")[0]


@dataclass(frozen=True, slots=True)
class Content:
    """What a load copies, as in the message LoadSource."""

    format: str
    version: str
    size_bytes: int
    local: bool = False


@since(LOG_0_4, "backup", "verdict")
@dataclass(frozen=True, slots=True)
class Progress:
    """What a worker has reported, as in the message TransferReport."""

    size_bytes: int = 0
    done_bytes: int = 0
    stored_bytes: int = 0
    loaded_bytes: int = 0  # of a flattening: what the clone held before it
    base: str = ""
    error: str = ""
    error_kind: str = ""
    remedy: str = ""
    backup: str = ""
    verdict: str = ""

    def extrapolate(self, written_bytes: int) -> int:
        """All data of a load's source, if the rest is as dense as its start. 0: not known yet."""
        if not self.done_bytes:
            return 0
        return written_bytes * self.size_bytes // self.done_bytes


NO_PROGRESS = Progress()


class PoolMoveStep(StrEnum):
    COPYING = "copying"
    FROZEN = "frozen"  # no client is admitted, and the last changes are copied
    SWITCHED = "switched"  # the volume is in its new pool, and waits for its deletion in the old


@since(LOG_0_7, "accepted_risks", "empty_id")
@dataclass(frozen=True, slots=True)
class PoolMove:
    """How far a volume has come on its way to another pool (domain/pool_moves.py)."""

    pool_name: str
    target_id: int
    step: PoolMoveStep = PoolMoveStep.COPYING
    copied_id: int = 0  # the snapshot that the target equals, but for the present copy
    offset_bytes: int = 0  # the present copy is complete below it
    copied_bytes: int = 0  # in all
    write_bandwidth: int = 0  # not 0: a limit for the volume's clients
    left_id: int = 0  # after the switch: the volume's data id in its old pool
    accepted_risks: tuple[str, ...] = ()  # as the leader has worded them
    empty_id: int = 0  # until the switch: the empty snapshot below the target's first copy


@since(LOG_0_7, "data_bytes")
@dataclass(frozen=True, slots=True)
class Transfer:
    transfer_id: int
    kind: TransferKind
    name: str
    remote: Remote
    started_at_ms: int
    # The volume that is loaded, or whose snapshot is backed up. It may be deleted by now.
    volume_id: int = 0
    snapshot_id: int = 0  # the snapshot that it reads
    base_id: int = 0  # of a load: the hidden volume that it writes
    content: Content | None = None
    schedule: str = ""
    full: bool = False
    run: int = 1  # reports about an earlier run do not count
    state: TransferState = TransferState.ACTIVE
    progress: Progress = NO_PROGRESS
    ended_at_ms: int = 0
    verify: bool = False  # a policy's backup is to be verified
    move: PoolMove | None = None
    data_bytes: int = 0  # of a load: what its source has without zeros; 0: not known

    @property
    def has_switched(self) -> bool:
        return self.move is not None and self.move.step is PoolMoveStep.SWITCHED

    @property
    def used_ids(self) -> set[int]:
        """The volumes and snapshots that it needs; 0 stands for the metadata."""
        if self.kind is TransferKind.MIRROR:
            return set()
        move = self.move
        others = (move.target_id, move.copied_id, move.empty_id) if move else ()
        return {self.volume_id, *filter(None, (self.snapshot_id, *others))}

    @property
    def is_active(self) -> bool:
        return self.state is TransferState.ACTIVE

    @property
    def is_local(self) -> bool:
        return self.content is not None and self.content.local

    @property
    def holder(self) -> str:
        """The name on its attachments."""
        return f"task {self.transfer_id} ({self.kind})"


@dataclass(frozen=True, slots=True)
class TransferChanged:
    """Stands for the transfer in a remembered result, which must not keep its secrets."""

    transfer_id: int


@dataclass(frozen=True, slots=True)
class DamagedBackup:
    backup: str  # VOLUME@ID
    name: str  # VOLUME@SNAPSHOT
    url: str
    volume_id: int
    reported_at_ms: int
    marked: bool = False  # the repository knows it too


@dataclass(frozen=True, slots=True)
class ClaimTokens:
    """By these a volume's schedules recognize their claims in repositories."""

    volume_id: int  # 0: the metadata
    tokens: tuple[str, ...]  # oldest first


class TransferTable:
    def __init__(self) -> None:
        self.open: dict[int, Transfer] = {}  # active or failed, oldest first
        self.ended: dict[int, Transfer] = {}  # the last ones
        self.loads: dict[int, Transfer] = {}  # the open ones by their base; derived, like the rest
        self.moves: dict[int, Transfer] = {}  # the open ones by their volume
        self.flattenings: dict[int, Transfer] = {}  # likewise
        self._of_volume: dict[int, set[int]] = {}

    def get(self, transfer_id: int) -> Transfer | None:
        return self.open.get(transfer_id) or self.ended.get(transfer_id)

    def of(self, volume_id: int) -> list[Transfer]:
        """The open transfers of a volume or a snapshot; with 0, those of the metadata."""
        return [self.open[i] for i in sorted(self._of_volume.get(volume_id, ()))]

    def held_by(self, holder: str) -> list[Transfer]:
        """The open transfer whose attachments have this name, if there is one."""
        match = re.match(r"task ([0-9]{1,20}) ", holder)
        found = self.open.get(int(match[1])) if match else None
        return [found] if found and found.holder == holder else []

    def put(self, transfer: Transfer) -> None:
        number = transfer.transfer_id
        for volume_id in self.open[number].used_ids if number in self.open else ():
            self._of_volume[volume_id].remove(number)
            if not self._of_volume[volume_id]:
                del self._of_volume[volume_id]
        if transfer.state in (TransferState.ACTIVE, TransferState.FAILED):
            self.open[number] = transfer
            if transfer.base_id:
                self.loads[transfer.base_id] = transfer
            if transfer.move:
                self.moves[transfer.volume_id] = transfer
            if transfer.kind is TransferKind.FLATTEN:
                self.flattenings[transfer.volume_id] = transfer
            for volume_id in transfer.used_ids:
                self._of_volume.setdefault(volume_id, set()).add(number)
            return
        if before := self.open.pop(number, None):
            self.loads.pop(transfer.base_id, None)
            if before.move:
                del self.moves[before.volume_id]
            if before.kind is TransferKind.FLATTEN:
                del self.flattenings[before.volume_id]
        if transfer.kind is not TransferKind.MIRROR:
            self.ended[number] = transfer
        if len(self.ended) > ENDED_MAX:
            del self.ended[next(iter(self.ended))]
