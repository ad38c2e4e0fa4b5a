"""What the cluster knows about backups in repositories: damage, restores, and its own claims.

Invariant: while one metaserver leads, it never admits both the deletion and a reader of a backup.
Thread: the asyncio loop.
"""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from curve_py.backup.layout import LEASE_SECONDS
from curve_py.backup.ownership import is_in_history
from curve_py.base import clock
from curve_py.base.types import name_prefix, volume_uuid
from curve_py.errors import BusyError, ConflictError
from curve_py.proto.meta_pb2 import ClusterInfo
from curve_py.proto.transfer_pb2 import RemainingBackup
from curve_py.service.incarnation import Incarnation
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.backups.commands.notes import (
    ForgetBackup,
    NoteBackupDamage,
    RenewBackupClaim,
)
from metaserver.features.transfers.records import DamagedBackup
from metaserver.features.volumes.records import LastBackup
from metaserver.service.acting_key import is_visible, own_project
from metaserver.service.replicator import Replicator

_DAY_MS = 86_400_000
_SHOWN_MS = 30 * _DAY_MS  # after the last report; the repository may no longer exist
_DELETING_SECONDS = 120.0  # by then, the repository itself shows the deletion
_DELETING_MAX = 65536
LEASES_MAX = 1024


class Restore(NamedTuple):
    backup: str  # VOLUME@ID
    reader: str  # as in its mark
    volume_id: int = 0
    ended: bool = False


def is_note_visible(state: MetaState, note: DamagedBackup | Restore) -> bool:
    """A note from before a volume came to its project has the names of the earlier owner."""
    name = note.reader.partition("@")[2] if isinstance(note, Restore) else note.name
    return own_project() in ("", name_prefix(name)) and is_visible(state, note.volume_id)


class BackupNotes:
    """One per process."""

    def __init__(self, replicator: Replicator, incarnation: Incarnation) -> None:
        self._replicator = replicator
        self._from_file = incarnation
        self._deleting: dict[tuple[str, str], float] = {}  # until when, by URL and backup
        self._starting: list[Restore] = []  # their commands may not be applied yet
        self._leases: dict[Restore, float] = {}  # until when, of readers that can write no mark

    # --- Damage ---------------------------------------------------------------------------------

    def damaged(self) -> dict[str, DamagedBackup]:
        """By VOLUME@ID."""
        return self._replicator.state.damaged_backups

    def shown(self) -> list[DamagedBackup]:
        """The damaged backups about which `curve health` warns."""
        state, since_ms = self._replicator.state, clock.now_ms() - _SHOWN_MS
        recent = (each for each in self.damaged().values() if each.reported_at_ms > since_ms)
        return [e for e in recent if e.volume_id in state.volumes and is_note_visible(state, e)]

    async def note(self, damaged: Collection[DamagedBackup], intact: Collection[str]) -> None:
        """A repeated report is committed once a day."""
        state = self._replicator.state
        known = self.damaged()

        def is_news(each: DamagedBackup) -> bool:
            old = known.get(each.backup)
            if old is None or each.reported_at_ms > old.reported_at_ms + _DAY_MS:
                return True
            return each != replace(old, reported_at_ms=each.reported_at_ms)

        command = NoteBackupDamage(
            tuple(filter(is_news, damaged)),
            tuple(b for b in intact if b in known and is_note_visible(state, known[b])),
        )
        if command.damaged or command.intact:
            await self._replicator.submit(command)

    # --- Restores and deletions -----------------------------------------------------------------

    def restores(self) -> Iterator[Restore]:
        """A failed load has not ended, because it can be retried."""
        table = self._replicator.state.transfers
        for load in (*table.loads.values(), *table.ended.values()):
            if load.content and load.content.format == "backup":
                reader, ended = f"{load.started_at_ms}@{load.name}", load.transfer_id in table.ended
                yield Restore(load.content.version, reader, load.volume_id, ended)
        yield from self._starting
        now = clock.monotonic()
        yield from (reader for reader, until in self._leases.items() if until > now)

    def lease(self, url: str, backup: str, reader: str, *, ended: bool) -> None:
        """Takes, renews or ends a lease. Raises ConflictError if a deletion came first."""
        now, lease = clock.monotonic(), Restore(backup, reader)
        self._leases = {e: until for e, until in self._leases.items() if until > now and e != lease}
        if ended:
            return
        self._check_not_deleting(url, backup)
        if len(self._leases) >= LEASES_MAX:
            raise BusyError(f"The cluster keeps backups for {LEASES_MAX} readers.", "Try again.")
        self._leases[lease] = now + LEASE_SECONDS

    def _check_not_deleting(self, url: str, backup: str) -> None:
        if self._deleting.get((url, backup), 0.0) > clock.monotonic():
            raise ConflictError(
                f"Backup '{backup}' is being deleted.", "Choose another one: curve backup list"
            )

    @contextlib.contextmanager
    def starting_restore(self, url: str, backup: str, volume_name: str) -> Iterator[None]:
        """Raises ConflictError if a deletion came first."""
        self._check_not_deleting(url, backup)
        self._starting.append(restore := Restore(backup, f"0@{volume_name}"))
        try:
            yield
        finally:
            self._starting.remove(restore)

    def begin_deleting(self, url: str, backups: set[str]) -> list[Restore]:
        """Returns the restores that need one of the backups. The others can no longer get one."""
        needed = [each for each in self.restores() if each.backup in backups and not each.ended]
        now = clock.monotonic()
        for backup in backups - {each.backup for each in needed}:
            self._deleting[url, backup] = now + _DELETING_SECONDS
        self._deleting = dict([e for e in self._deleting.items() if e[1] > now][-_DELETING_MAX:])
        return needed

    async def forget(self, deleted: Collection[str], remaining: Sequence[RemainingBackup]) -> None:
        """A deleted backup no longer counts as the newest of its volume, but a remaining one."""
        state = self._replicator.state
        for backup in deleted:
            for volume_id in sorted(state.snapshots.find(By.LAST_BACKUP, backup)):
                if is_visible(state, volume_id):
                    newest = self._newest_of(volume_id, remaining)
                    await self._replicator.submit(ForgetBackup(volume_id, backup, newest=newest))

    def _newest_of(self, volume_id: int, backups: Sequence[RemainingBackup]) -> LastBackup | None:
        state, copied_at_ms = self._replicator.state, self.incarnation().copied_at_ms
        if state.log_version < LOG_0_7 or state.cluster is None:
            return None
        cluster = ClusterInfo(
            cluster_id=state.cluster.cluster_id,
            created_at_ms=state.cluster.created_at_ms,
            copied_at_ms=copied_at_ms,
        )
        uuid = volume_uuid(cluster.cluster_id, volume_id)
        own = [
            LastBackup(each.taken_at_ms, each.backup)
            for each in backups
            if each.volume_uuid == uuid
            and is_in_history(cluster, each.taken_at_ms, each.copied_at_ms)
            and each.backup not in self.damaged()
        ]
        return max(own, key=lambda each: each.taken_at_ms, default=None)

    def spare(self, url: str, backups: Collection[str]) -> None:
        for backup in backups:
            self._deleting.pop((url, backup), None)

    # --- Claims ---------------------------------------------------------------------------------

    def incarnation(self) -> Incarnation:
        """The state has it too, for metaservers that are added later and lack the file."""
        state = self._replicator.state
        restored_at_ms = state.restoration.at_ms if state.restoration else 0
        known = [self._from_file, state.incarnation, Incarnation(0, restored_at_ms)]
        return Incarnation(max(e.copied_at_ms for e in known), max(e.restored_at_ms for e in known))

    def incarnation_text(self) -> str:
        cluster, now = self._replicator.state.cluster, self.incarnation()
        founding = f"{cluster.cluster_id.hex()}-{cluster.created_at_ms}" if cluster else ""
        return f"{founding}-{now.copied_at_ms}-{now.restored_at_ms}"

    async def renew_claim(
        self, volume_id: int, place: str, found: Collection[str]
    ) -> tuple[str, list[str]]:
        """Returns the new token, and those of `found` that are this cluster's. A token from before
        a restore is not, because the original may still use it.
        """
        state, incarnation = self._replicator.state, self.incarnation()
        fixed = str(incarnation.restored_at_ms)
        record = state.claim_tokens.get(volume_id)
        known = [each for each in record.tokens if each.startswith(f"{fixed}-")] if record else []
        own = [each for each in (fixed, *known) if each in found]
        prefix = f"{fixed}-{place}-"
        token = prefix + secrets.token_hex(8)
        # The newest token stays in any case, because a second worker may be about to write it.
        older = [each for each in known if each.startswith(prefix)][:-1]
        dropped = tuple(each for each in older if each not in found)
        await self._replicator.submit(RenewBackupClaim(volume_id, token, dropped, incarnation))
        return token, own
