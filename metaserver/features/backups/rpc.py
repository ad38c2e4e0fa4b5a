"""The RPCs about backups of snapshots and of the metadata.

A backup is named after a volume that may no longer exist, so the handlers of its notes apply a
key's scope themselves.
"""

from __future__ import annotations

import asyncio
import copy
import re
import secrets
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Any

import zstandard

from curve_py.access.key import Role
from curve_py.backup.layout import LEASE
from curve_py.backup.links import chain_of_volume
from curve_py.base import clock
from curve_py.base.types import POLICY_MARK, URL_CHARACTERS_MAX, volume_uuid
from curve_py.errors import BusyError, ConflictError, InvalidError
from curve_py.proto import keys_pb2
from curve_py.proto import transfer_pb2 as pb
from metaserver.adapters.sealing import seal_host_keys
from metaserver.api.conditions import safe_remotes
from metaserver.api.convert import check_reference, request_id_of
from metaserver.api.rpc import CLUSTER_ADMINS, PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain.event_texts import Text
from metaserver.domain.key_scope import forbid
from metaserver.domain.repositories import canonical, may_use, overlap
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture
from metaserver.domain.touches import SNAPSHOT, TASK, Touches
from metaserver.domain.transfers import is_paused
from metaserver.features.access.records import KeyRecord
from metaserver.features.backups.commands.backups import CreateBackup, ScheduleMetadata
from metaserver.features.backups.commands.notes import DAMAGED_MAX
from metaserver.features.backups.commands.owners import AdoptBackups, BackupOrder, adoptable
from metaserver.features.backups.notes import BackupNotes, Restore, is_note_visible
from metaserver.features.policies.records import Policy
from metaserver.features.snapshots.commands.schedules import completed
from metaserver.features.snapshots.records import Schedule
from metaserver.features.snapshots.retention_changes import deletions_by
from metaserver.features.transfers.convert import metadata_schedule_message
from metaserver.features.transfers.records import DamagedBackup, Owner, Transfer
from metaserver.features.transfers.rpc import TransferCalls
from metaserver.features.volumes.records import Volume
from metaserver.service.acting_key import acting_key, is_limited, is_visible, own_project
from metaserver.service.audit import record_change

_PIECE_BYTES = 1024**2
_CAPTURE_SECONDS = 120.0
_CAPTURES_MAX = 4

_BACKUP = re.compile(r"[A-Za-z0-9._-]{1,128}@[A-Za-z0-9._-]{1,128}")
_NOTED_AT_ONCE = 50  # keeps a command small
_ORDERS_MAX = 200


def during_metadata_backup(state: MetaState, key: KeyRecord, _: Any) -> None:
    if not any(each.is_active for each in state.transfers.of(0)):
        forbid(key, "read the metadata while no backup of it is due")


@dataclass
class BackupCalls(Calls):
    _transfers: TransferCalls
    _backup_notes: BackupNotes
    _captures: dict[int, bytes] = field(default_factory=dict, repr=False)

    @rpc(to(*PROVISIONERS, when=safe_remotes), SNAPSHOT)
    async def CreateBackup(self, request: pb.CreateBackupRequest, _: Any) -> pb.Transfer:
        request_id = request_id_of(request.header)
        check_reference(request.name, request.snapshot_id)
        remote = replace(self._remote_of(request.target), keep=0)
        return await self._transfers.change(
            CreateBackup(
                request_id, clock.now_ms(), request.name, request.snapshot_id, remote, request.full
            )
        )

    @rpc(CLUSTER_ADMINS, Touches(names=("volume_name",)))
    async def AdoptBackups(self, request: keys_pb2.AdoptBackupsRequest, _: Any) -> pb.BackupOrders:
        request_id = request_id_of(request.header)
        state = await self._replicator.read_barrier()
        owner = key.as_owner if (key := acting_key.get()) else Owner()
        command = AdoptBackups(
            request_id, owner, request.volume_name, request.key, request.metadata, request.unowned
        )
        selected = [] if request_id in state.remembered else adoptable(state, command)
        await self._meta.change(command)
        adopted = (replace(each, remote=replace(each.remote, owner=owner)) for each in selected)
        return orders_message(state, ((each, owner.key) for each in adopted))

    @rpc(CLUSTER_ADMINS)
    async def ScheduleMetadata(
        self, request: pb.ScheduleMetadataRequest, _: Any
    ) -> pb.MetadataSchedule:
        request_id = request_id_of(request.header)
        schedule = deletions = None
        if request.HasField("schedule"):
            remote = self._remote_of(request.schedule.target)
            schedule = Schedule("metadata", request.schedule.every_seconds, 1, backup=remote)
            state = await self._replicator.read_barrier()
            known = state.metadata_schedule
            schedule = completed(state, known, schedule, no_encryption=request.no_encryption)
            deletions = deletions_by(state, None, known, schedule)
        if schedule or (await self._replicator.read_barrier()).metadata_schedule:
            await self._meta.change(ScheduleMetadata(request_id, clock.now_ms(), schedule))
        answer = metadata_schedule_message(self._state) or pb.MetadataSchedule()
        answer.MergeFrom(pb.MetadataSchedule(deletions=deletions))
        return answer

    @rpc(to(Role.WORKER, when=during_metadata_backup))
    async def ReadMetadata(self, request: pb.ReadMetadataRequest, _: Any) -> pb.MetadataPiece:
        capture_id = request.capture_id or await self._capture()
        data = self._captures.get(capture_id)
        if data is None:
            raise ConflictError("The reading of the metadata was interrupted.", "Try again.")
        end = request.offset_bytes + _PIECE_BYTES
        return pb.MetadataPiece(
            capture_id=capture_id, data=data[request.offset_bytes : end], more=end < len(data)
        )

    def _without_secrets(self, state: MetaState) -> MetaState:
        view, keyring = copy.copy(state), self._credential.keyring()
        view.remembered, view.remembered_order = {}, deque()  # results, which a restore drops
        view.exports = {i: seal_host_keys(keyring, e) for i, e in state.exports.items()}
        return view

    async def _capture(self) -> int:
        stream = zstandard.ZstdCompressor(write_checksum=True).compressobj()
        pieces = []
        for piece in Capture(self._without_secrets(await self._replicator.read_barrier())).slices():
            pieces.append(stream.compress(piece))
            await asyncio.sleep(0)
        await record_change(self._replicator, Text("metadata.read"))
        capture_id = 1 + secrets.randbits(52)
        self._captures[capture_id] = b"".join([*pieces, stream.flush()])
        if len(self._captures) > _CAPTURES_MAX:
            del self._captures[next(iter(self._captures))]
        loop = asyncio.get_running_loop()
        loop.call_later(_CAPTURE_SECONDS, lambda: self._captures.pop(capture_id, None))
        return capture_id

    @rpc(to(*VIEWERS, Role.WORKER))
    async def GetBackupNotes(self, request: pb.GetBackupNotesRequest, _: Any) -> pb.BackupNotes:
        state, notes = await self._replicator.read_barrier(), self._backup_notes

        def is_wanted(each: DamagedBackup | Restore) -> bool:
            is_named = each.backup.startswith(f"{request.backups_of}@")
            return is_named and is_note_visible(state, each)

        return pb.BackupNotes(
            damaged=[damaged_message(e) for e in notes.damaged().values() if is_wanted(e)],
            restores=[_restore_message(state, e) for e in notes.restores() if is_wanted(e)],
            incarnation=notes.incarnation_text(),
            has_all_restores=not is_limited(),
        )

    @rpc(to(*PROVISIONERS, Role.WORKER))
    async def UpdateBackupNotes(
        self, request: pb.UpdateBackupNotesRequest, _: Any
    ) -> pb.BackupNotes:
        names = [*request.deleting, *(n for e in request.damaged for n in (e.backup, e.name))]
        names += [*request.deleted, *(each.backup for each in request.remaining)]
        names += [request.deleted_name] if request.deleted_name else []
        reading = request.reading if request.HasField("reading") else None
        names += [reading.backup] if reading else []
        if reading and not LEASE.fullmatch(reading.reader):
            raise InvalidError("A reader's lease is named TIME@_PURPOSE-TOKEN.")
        if len(request.url) > URL_CHARACTERS_MAX or not all(map(_BACKUP.fullmatch, names)):
            raise InvalidError(
                f"A backup is named VOLUME@ID, at a URL of at most {URL_CHARACTERS_MAX} characters."
            )
        state, notes = await self._replicator.read_barrier(), self._backup_notes
        if _is_foreign(state, request.url):
            return pb.BackupNotes()
        if reading:
            notes.lease(request.url, reading.backup, reading.reader, ended=reading.ended)
        notes.spare(request.url, request.spared)
        needed = notes.begin_deleting(request.url, set(request.deleting))
        damaged = []
        for entry in sorted(request.damaged, key=lambda each: each.backup)[-DAMAGED_MAX:]:
            volume = _volume_of(state, entry)
            if volume and is_visible(state, volume.volume_id):
                damaged.append(
                    DamagedBackup(
                        entry.backup,
                        entry.name,
                        request.url,
                        volume.volume_id,
                        clock.now_ms(),
                        entry.marked,
                    )
                )
        await notes.note((), set(request.intact))
        await notes.forget(request.deleted, request.remaining)
        if request.deleted:
            name, place = request.deleted_name or request.deleted[0], request.url.partition("?")[0]
            detail = f"{request.deleted[0]} from {place}"
            await record_change(self._replicator, Text("backup.delete", name, detail))
        for start in range(0, len(damaged), _NOTED_AT_ONCE):
            await notes.note(damaged[start : start + _NOTED_AT_ONCE], ())
        return pb.BackupNotes(
            damaged=map(damaged_message, damaged),
            restores=[_restore_message(state, each) for each in needed],
        )

    @rpc(to(Role.WORKER), TASK)
    async def RenewBackupClaim(self, request: pb.RenewBackupClaimRequest, _: Any) -> pb.BackupClaim:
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


def _is_foreign(state: MetaState, url: str) -> bool:
    """Whether a project's key speaks of another owner's repository, whose backups it could keep
    from being restored or deleted.
    """
    if not own_project():
        return False
    others = (each for each in state.repositories.values() if not may_use(acting_key.get(), each))
    place = canonical(url)
    return any(overlap(each.url, place) for each in others)


def _volume_of(state: MetaState, damaged: pb.DamagedBackup) -> Volume | None:
    """The two names differ after a rename. A limited key may speak only of its own directories."""
    volume = damaged.name.partition("@")[0]
    directory = damaged.backup.partition("@")[0]
    # A snapshot outlives its volume, and can still be the base of a backup.
    names = [directory] if volume != directory and is_limited() else [volume, damaged.name]
    assert state.cluster is not None
    for found in filter(None, (state.find_volume(name, 0) for name in names)):
        volume_id = found.snapshot.volume_id if found.snapshot else found.volume_id
        if damaged.chain in ("", chain_of_volume(volume_uuid(state.cluster.cluster_id, volume_id))):
            return found
    return None


def _restore_message(state: MetaState, restore: Restore) -> pb.BackupRestore:
    is_shown = LEASE.fullmatch(restore.reader) or is_note_visible(state, restore)
    reader = restore.reader if is_shown else "0@(hidden)"
    return pb.BackupRestore(backup=restore.backup, reader=reader, ended=restore.ended)


def orders_message(
    state: MetaState, orders: Iterable[tuple[BackupOrder, str]], count_max: int = _ORDERS_MAX
) -> pb.BackupOrders:
    """Takes each order with the name of its key. A schedule stands for its unfinished backup."""
    message, schedules = pb.BackupOrders(), set()
    for order, key in orders:
        record = order.record
        name = record.schedule_name if isinstance(record, Policy) else record.name
        if not isinstance(record, Transfer):
            schedules.add((order.volume_id, name))
        elif (_giver_id(record), record.schedule) in schedules:
            continue
        if len(message.orders) >= count_max:
            message.omitted_count += 1
            continue
        message.orders.add(
            volume=order.volume_name,
            schedule="" if isinstance(record, Transfer) else name,
            task_id=record.transfer_id if isinstance(record, Transfer) else 0,
            url=order.remote.url,
            key=key,
            paused=is_paused(state, order.remote),
        )
    return message


def _giver_id(task: Transfer) -> int:
    return 0 if task.schedule.startswith(POLICY_MARK) else task.volume_id


def damaged_message(each: DamagedBackup) -> pb.DamagedBackup:
    return pb.DamagedBackup(backup=each.backup, name=each.name, url=each.url, marked=each.marked)
