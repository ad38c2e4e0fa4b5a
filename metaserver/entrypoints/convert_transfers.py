"""Transfers, from domain records to published messages and back. Thread: the asyncio loop."""

from __future__ import annotations

import hmac
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from itertools import islice

from curve_py.access.credential import Credential
from curve_py.proto import transfer_pb2 as pb
from metaserver.adapters.sealing import seal, unseal
from metaserver.domain.backup_owners import BackupOrder, orphans
from metaserver.domain.backups import overdue
from metaserver.domain.entities import Schedule
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import (
    DamagedBackup,
    Owner,
    Progress,
    Remote,
    Transfer,
    TransferKind,
)
from metaserver.domain.transfers import is_paused
from metaserver.service.metaserver import now_ms
from metaserver.service.workers import Report, Workers

LISTED_MAX = 1000  # open transfers in one list, the oldest first
_TROUBLES_MAX = 20
_ORDERS_MAX = 200
_TEXT_CHARACTERS_MAX = 1000


def remote_of(target: pb.BackupTarget, credential: Credential, owner: Owner | None) -> Remote:
    sealed = seal(credential, target.secrets)
    return Remote(
        target.url, sealed, target.bytes_per_second, target.recipient, target.keep, owner=owner
    )


def target_message(state: MetaState, remote: Remote) -> pb.BackupTarget:
    """Without the secrets."""
    return pb.BackupTarget(
        url=remote.url,
        recipient=remote.recipient,
        bytes_per_second=remote.bytes_per_second,
        keep=remote.keep,
        owner=remote.owner.key if remote.owner else None,
        paused=is_paused(state, remote),
    )


def report_of(message: pb.TransferReport) -> Report:
    texts = message.base, message.error, message.error_kind, message.remedy
    progress = Progress(
        message.size_bytes,
        message.done_bytes,
        message.stored_bytes,
        message.loaded_bytes,
        *(text[:_TEXT_CHARACTERS_MAX] for text in texts),
    )
    return Report(message.transfer_id, message.run, progress, message.ended)


def transfer_message(workers: Workers, transfer: Transfer) -> pb.Transfer:
    state, worker, progress = workers.view(transfer)
    is_backup = transfer.kind is TransferKind.BACKUP
    return pb.Transfer(
        id=transfer.transfer_id,
        kind=transfer.kind,
        state=state,
        name=transfer.name,
        volume_id=transfer.snapshot_id if is_backup else transfer.volume_id,
        url=transfer.remote.url,
        schedule=transfer.schedule,
        started_at_ms=transfer.started_at_ms,
        ended_at_ms=transfer.ended_at_ms,
        worker=worker,
        **{name: value for name, value in asdict(progress).items() if name != "loaded_bytes"},
    )


def transfer_messages(state: MetaState, workers: Workers, volume_id: int = 0) -> list[pb.Transfer]:
    table = state.transfers
    unfinished: Iterable[Transfer] = table.of(volume_id) if volume_id else table.open.values()
    ended = (t for t in table.ended.values() if volume_id in (0, t.volume_id, t.snapshot_id))
    listed = sorted([*islice(unfinished, LISTED_MAX), *ended], key=lambda t: t.transfer_id)
    return [transfer_message(workers, transfer) for transfer in listed]


def assignment_message(
    state: MetaState, workers: Workers, transfer: Transfer, credential: Credential
) -> pb.TransferAssignment:
    remote = transfer.remote
    message = pb.TransferAssignment(
        transfer=transfer_message(workers, transfer),
        run=transfer.run,
        holder=transfer.holder,
        full=transfer.full,
        loaded_bytes=transfer.progress.loaded_bytes,
    )
    secrets = unseal(credential, remote.secrets)
    if transfer.content is None:
        message.target.CopyFrom(target_message(state, remote))
        message.target.secrets.CopyFrom(secrets)
        message.tag_key = hmac.digest(credential.keyring().secret, b"curve backup tags", "sha256")
    else:
        message.base_name = state.volumes[transfer.base_id].name
        message.source.CopyFrom(pb.LoadSource(secrets=secrets, **asdict(transfer.content)))
        message.source.url, message.source.bytes_per_second = remote.url, remote.bytes_per_second
    return message


def metadata_schedule_message(state: MetaState) -> pb.MetadataSchedule | None:
    schedule = state.metadata_schedule
    if schedule is None or schedule.backup is None:
        return None
    return pb.MetadataSchedule(
        every_seconds=schedule.every_seconds,
        target=target_message(state, schedule.backup),
        next_at_ms=schedule.next_at_ms,
        backed_up_at_ms=schedule.backed_up_at_ms,
    )


def orders_message(
    state: MetaState, orders: Iterable[tuple[BackupOrder, str]], count_max: int = _ORDERS_MAX
) -> pb.BackupOrders:
    """Takes each order with the name of its key. A schedule stands for its unfinished backup."""
    message, schedules = pb.BackupOrders(), set()
    for order, key in orders:
        record = order.record
        if isinstance(record, Schedule):
            schedules.add((order.volume_id, record.name))
        elif (order.volume_id, record.schedule) in schedules:
            continue
        if len(message.orders) >= count_max:
            message.omitted_count += 1
            continue
        message.orders.add(
            volume=order.volume_name,
            schedule=record.name if isinstance(record, Schedule) else "",
            task_id=record.transfer_id if isinstance(record, Transfer) else 0,
            url=order.remote.url,
            key=key,
            paused=is_paused(state, order.remote),
        )
    return message


def damaged_message(each: DamagedBackup) -> pb.DamagedBackup:
    return pb.DamagedBackup(backup=each.backup, name=each.name, url=each.url, marked=each.marked)


def summary_message(
    state: MetaState, workers: Workers, damaged: Sequence[DamagedBackup] = ()
) -> pb.TransferSummary:
    unfinished = sorted(state.transfers.open.values(), key=lambda t: not t.base_id)  # loads first
    unpaused = (t for t in unfinished if not is_paused(state, t.remote))
    orphaned = (
        (order, key)
        for order, key in orphans(state, state.keys.values())
        if isinstance(order.record, Transfer) or order.volume_id not in state.trash
    )
    troubled = (t for t in unpaused if workers.view(t)[0] in ("failed", "waiting"))
    return pb.TransferSummary(
        troubled=[transfer_message(workers, each) for each in islice(troubled, _TROUBLES_MAX)],
        orphaned=orders_message(state, orphaned, _TROUBLES_MAX),
        damaged=map(damaged_message, damaged[-_TROUBLES_MAX:]),
        overdue=[
            pb.OverdueBackup(
                volume_name=name, schedule=each.name, backed_up_at_ms=each.backed_up_at_ms
            )
            for name, each in islice(overdue(state, now_ms()), _TROUBLES_MAX)
        ],
    )
