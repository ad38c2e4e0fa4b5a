"""The calls of curve.v1.MetaService about backups that are already in a repository.

A backup is named after a volume that may no longer exist, so the handlers apply a key's pool
themselves. Thread: the asyncio loop.
"""

from __future__ import annotations

import re
from typing import Any

from curve_py.errors import BusyError, InvalidError
from curve_py.proto import transfer_pb2 as pb
from curve_py.types import URL_CHARACTERS_MAX
from metaserver.domain.backup_notes import DAMAGED_MAX
from metaserver.domain.entities import Volume
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import DamagedBackup
from metaserver.entrypoints import convert
from metaserver.entrypoints.convert_transfers import damaged_message
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.acting_key import is_visible
from metaserver.service.backup_notes import BackupNotes, Restore
from metaserver.service.metaserver import now_ms

_BACKUP = re.compile(r"[A-Za-z0-9._-]{1,128}@[A-Za-z0-9._-]{1,128}")
_NOTED_AT_ONCE = 50  # keeps a command small


class BackupNotesServicer(ServicerBase):
    _backup_notes: BackupNotes

    async def GetBackupNotes(self, request: pb.GetBackupNotesRequest, _: Any) -> pb.BackupNotes:
        convert.check_header(request.header)
        state, notes = await self._replicator.read_barrier(), self._backup_notes

        def is_wanted(each: DamagedBackup | Restore) -> bool:
            is_named = each.backup.startswith(f"{request.backups_of}@")
            return is_named and is_visible(state, each.volume_id)

        return pb.BackupNotes(
            damaged=[damaged_message(e) for e in notes.damaged().values() if is_wanted(e)],
            restores=[_restore_message(state, e) for e in notes.restores() if is_wanted(e)],
        )

    async def UpdateBackupNotes(
        self, request: pb.UpdateBackupNotesRequest, _: Any
    ) -> pb.BackupNotes:
        convert.check_header(request.header)
        names = [*request.deleting, *(n for e in request.damaged for n in (e.backup, e.name))]
        if len(request.url) > URL_CHARACTERS_MAX or not all(map(_BACKUP.fullmatch, names)):
            raise InvalidError(
                f"A backup is named VOLUME@ID, at a URL of at most {URL_CHARACTERS_MAX} characters."
            )
        state, notes = await self._replicator.read_barrier(), self._backup_notes
        notes.spare(request.url, request.spared)
        needed = notes.begin_deleting(request.url, set(request.deleting))
        damaged = [
            DamagedBackup(e.backup, e.name, request.url, volume.volume_id, now_ms(), e.marked)
            for e in sorted(request.damaged, key=lambda each: each.backup)[-DAMAGED_MAX:]
            # A snapshot outlives its volume, and can still be the base of a backup.
            if (volume := state.find_volume(e.backup.partition("@")[0], 0) or _snapshot(state, e))
            and is_visible(state, volume.volume_id)
        ]
        await notes.note((), set(request.intact))
        for start in range(0, len(damaged), _NOTED_AT_ONCE):
            await notes.note(damaged[start : start + _NOTED_AT_ONCE], ())
        return pb.BackupNotes(
            damaged=map(damaged_message, damaged),
            restores=[_restore_message(state, each) for each in needed],
        )

    async def RenewBackupClaim(self, request: pb.RenewBackupClaimRequest, _: Any) -> pb.BackupClaim:
        convert.check_header(request.header)
        if not re.fullmatch("[0-9a-f]{8}", request.place):
            raise InvalidError("The place of a claim has 8 hexadecimal digits.")
        state, notes = await self._replicator.read_barrier(), self._backup_notes
        transfer = state.transfers.open.get(request.transfer_id)
        if transfer is None or not transfer.schedule:
            raise BusyError(f"Task {request.transfer_id} is no running backup of a schedule.")
        schedule = state.metadata_schedule
        if transfer.volume_id:
            volume = state.volumes.get(transfer.volume_id)
            schedule = volume.schedule(transfer.schedule) if volume else None
        found = set(request.found_tokens)
        token, own = await notes.renew_claim(transfer.volume_id, request.place, found)
        return pb.BackupClaim(
            token=token,
            own_tokens=own,
            restored_at_ms=notes.incarnation().restored_at_ms,
            every_seconds=schedule.every_seconds if schedule else 0,
            backed_up_at_ms=schedule.backed_up_at_ms if schedule else 0,
        )


def _snapshot(state: MetaState, damaged: pb.DamagedBackup) -> Volume | None:
    is_of_volume = damaged.name.partition("@")[0] == damaged.backup.partition("@")[0]
    return state.find_volume(damaged.name, 0) if is_of_volume else None


def _restore_message(state: MetaState, restore: Restore) -> pb.BackupRestore:
    reader = restore.reader if is_visible(state, restore.volume_id) else "0@(hidden)"
    return pb.BackupRestore(backup=restore.backup, reader=reader, ended=restore.ended)
