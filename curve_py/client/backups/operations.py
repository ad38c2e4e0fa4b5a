"""The operations that order backups and restores.

The code for repositories is slow to import, so each operation imports it only when it runs.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from curve_py.base.command_text import command_text
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Blocking, Calling, Operation, Rpc
from curve_py.client.core.requests import get_volume
from curve_py.client.repositories.operations import locate
from curve_py.client.transfers.operations import has_ended, load
from curve_py.errors import CurveError, InvalidError
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.sizes import parse_rate
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.proto.keys_pb2 import AdoptBackupsRequest
from curve_py.records.snapshots import is_snapshot_name
from curve_py.records.transfers import (
    BackupOrders,
    BackupPlan,
    Deletions,
    TransferInfo,
    backup_orders,
    backup_plan,
    deletions,
    transfer_info,
)
from curve_py.records.volumes import VolumeInfo

if TYPE_CHECKING:
    from curve_py.backup.named import Call


KeyFile = Path | str | None


def target(
    url: str, key_file: KeyFile, rate: int | str, keep: int | None = None
) -> Operation[pb.BackupTarget]:
    """`keep` is for a schedule."""
    if keep is not None and keep < 1:
        raise InvalidError(f"A schedule cannot keep {keep} backups.", "Give a number like 30.")

    def check(call: Call) -> pb.BackupTarget:
        from curve_py.backup.keys import read_key
        from curve_py.backup.requests import backup_target

        return backup_target(url, None, read_key(key_file), parse_rate(rate), keep or 0, call=call)

    url = yield from locate(url)
    checked: pb.BackupTarget = yield Calling(check)
    return checked


def create_backup(
    snapshot: str, url: str, key_file: KeyFile, rate: int | str, full: bool
) -> Operation[TransferInfo]:
    if not is_snapshot_name(snapshot):
        raise InvalidError(
            f"A backup copies a snapshot, and '{snapshot}' is not the name of one.",
            command_text(
                "Take one with `curve snapshot create {}@NAME`, and back that up.", snapshot
            ),
        )
    yield from get_volume(snapshot)  # a mistyped name must not create a repository
    where = yield from target(url, key_file, rate)
    request = pb.CreateBackupRequest(name=snapshot, target=where, full=full)
    return transfer_info((yield Rpc("CreateBackup", request, FENCE_SECONDS)))


def adopt(volume: str, key: str, metadata: bool, unowned: bool) -> Operation[BackupOrders]:
    if sum(map(bool, (volume, key, metadata, unowned))) != 1:
        raise InvalidError(
            "It is not clear which backups to adopt.",
            "Give exactly one of VOLUME, --key NAME, --metadata and --unowned.",
        )
    request = AdoptBackupsRequest(volume_name=volume, key=key, metadata=metadata, unowned=unowned)
    answer = yield Rpc("AdoptBackups", request, FENCE_SECONDS)
    return backup_orders(answer)


def check_encryption(key_file: KeyFile, no_encryption: bool) -> None:
    if key_file and no_encryption:
        raise InvalidError("--key-file and --no-encryption exclude each other.", "Give one.")


def schedule_metadata(
    url: str, every: int | str, keep: int, key_file: KeyFile, no_encryption: bool
) -> Operation[Deletions | None]:
    check_encryption(key_file, no_encryption)
    schedule = pb.MetadataSchedule(
        every_seconds=parse_duration(every), target=(yield from target(url, key_file, 0, keep))
    )
    request = pb.ScheduleMetadataRequest(schedule=schedule, no_encryption=no_encryption)
    return deletions((yield Rpc("ScheduleMetadata", request)).deletions)


def unschedule_metadata() -> Operation[None]:
    yield Rpc("ScheduleMetadata", pb.ScheduleMetadataRequest())


def metadata_schedule() -> Operation[BackupPlan | None]:
    request = pb.ListTransfersRequest(page=pb.TransferPage(limit=1))
    found = (yield Rpc("ListTransfers", request)).metadata_schedule
    return backup_plan(found.target, found.every_seconds, found.backed_up_at_ms)


def restore(
    backup: str,
    url: str,
    key_file: KeyFile,
    request: meta_pb2.LoadVolumeRequest,
    tell: Callable[[str], None] | None = None,
) -> Operation[VolumeInfo]:
    def look_up(call: Call) -> None:
        from curve_py.backup.keys import read_key
        from curve_py.backup.requests import restore_request

        key = read_key(key_file)
        request.MergeFrom(restore_request(url, backup, None, key, call=call, tell=tell))

    def change_mark(transfer: TransferInfo, cluster: str) -> None:
        from curve_py.backup.repository import Repository

        repository, reader = Repository(url), f"{transfer.started_at_ms}@{transfer.name}"
        found = repository.find(request.source.version)
        if has_ended(transfer):
            repository.unmark_reader(found, reader)
        else:
            repository.mark_reader(found, reader, cluster)

    def mark(transfer: TransferInfo) -> Operation[None]:
        notes = pb.BackupNotes()
        with contextlib.suppress(CurveError):
            notes = yield Rpc("GetBackupNotes", pb.GetBackupNotesRequest())
        with contextlib.suppress(CurveError):  # the credentials may be read-only
            yield Blocking(partial(change_mark, transfer, notes.incarnation))

    yield Rpc("PrepareWorker", pb.PrepareWorkerRequest())  # it starts during the look-up
    url = yield from locate(url)
    yield Calling(look_up)
    return (yield from load(request, mark))
