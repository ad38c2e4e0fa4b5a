"""The life of a transfer: how it begins, starts again and ends.

Part of the state machine (machine.py); must not know time, randomness, the network (R16).
Invariants: an ended transfer has neither secrets nor attachments. The base of a load is deleted
only when the present run has written all of it, or when nothing reads through it, because its gaps
read as zeros from then on (R17). Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from metaserver.domain import transfer_commands as cmd
from metaserver.domain.entities import Reason, RefusedError, Result, Schedule, Volume
from metaserver.domain.publications import without_attachments
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.transfer_records import (
    NO_PROGRESS,
    Remote,
    Transfer,
    TransferChanged,
    TransferKind,
    TransferState,
)
from metaserver.domain.volumes import remove_volume


def new_backup(state: MetaState, snapshot: Volume | None, remote: Remote, at_ms: int) -> Transfer:
    """Without a snapshot, it is a backup of the metadata. The caller puts it into the state."""
    if snapshot is None or snapshot.snapshot is None:
        return Transfer(state.next_version(), TransferKind.METADATA, "metadata", remote, at_ms)
    ids = snapshot.snapshot.volume_id, snapshot.volume_id
    return Transfer(state.next_version(), TransferKind.BACKUP, snapshot.name, remote, at_ms, *ids)


def remote_of(schedule: Schedule) -> Remote | None:
    backup = schedule.backup
    return replace(backup, keep=backup.keep or schedule.keep) if backup else None


def is_paused(state: MetaState, remote: Remote) -> bool:
    """Whether the key that has ordered these backups was revoked (backup_owners.py)."""
    if remote.owner is None or not remote.owner.key:
        return False
    key = state.keys.get(remote.owner.key)
    return key is None or not key.public_keys or key.as_owner != remote.owner


def paused_refusal(remote: Remote) -> RefusedError:
    assert remote.owner is not None
    return RefusedError(
        Reason.CONFLICT,
        f"The backup is paused, because the key '{remote.owner.key}' ordered it and was revoked.",
        "An admin who trusts its repository can resume it with `curve backup adopt`.",
    )


def begin_scheduled(
    state: MetaState, schedule: Schedule, snapshot: Volume | None, at_ms: int
) -> None:
    """A schedule has one backup at a time, so a slow or absent repository builds no queue."""
    if (remote := remote_of(schedule)) is None or is_paused(state, remote):
        return
    new = replace(new_backup(state, snapshot, remote, at_ms), schedule=schedule.name)
    for earlier in state.transfers.of(new.volume_id):
        if earlier.schedule == schedule.name:
            if earlier.is_active:
                return
            end(state, earlier, TransferState.CANCELLED, at_ms)
    state.put_transfer(new)


def restart(state: MetaState, transfer: Transfer) -> TransferChanged:
    progress = replace(transfer.progress, error="", error_kind="", remedy="")
    active = replace(transfer, state=TransferState.ACTIVE, progress=progress, ended_at_ms=0)
    state.put_transfer(replace(active, run=transfer.run + 1))
    return TransferChanged(transfer.transfer_id)


def reload_pool(state: MetaState, pool_id: int) -> None:
    """The pool may have lost writes, so its loads begin again at the start."""
    for load in list(state.transfers.loads.values()):
        if state.volumes[load.base_id].pool_id == pool_id:
            restart(state, replace(load, progress=NO_PROGRESS))


def end(state: MetaState, transfer: Transfer, how: TransferState, at_ms: int) -> None:
    # A worker that died has left its attachments, also on the base of an incremental backup.
    related = state.snapshots.find(By.VOLUME_ID, transfer.volume_id)
    for snapshot in filter(None, map(state.volumes.get, sorted({transfer.snapshot_id, *related}))):
        others = tuple(a for a in snapshot.attachments if a.holder != transfer.holder)
        if others != snapshot.attachments:
            changed = replace(snapshot, version=state.next_version())
            state.put_volume(without_attachments(changed, others))
    if how is not TransferState.FAILED:
        transfer = replace(transfer, remote=replace(transfer.remote, secrets=""))
        if base := state.volumes.get(transfer.base_id):
            remove_volume(state, base)
    state.put_transfer(replace(transfer, state=how, ended_at_ms=at_ms))


def cancel_transfer(state: MetaState, command: cmd.CancelTransfer) -> Result:
    transfer = need_open(state, command.transfer_id)
    is_unread = command.readers_fenced and not state.lineage.child_count(transfer.base_id)
    if transfer.base_id and not is_unread:
        raise RefusedError(
            Reason.CONFLICT,
            f"Task {transfer.transfer_id} loads volume '{transfer.name}', which would lack data.",
            "Delete the volume, with its snapshots and clones. That ends the task."
            + (" A volume in the trash must be purged." if state.trash else ""),
        )
    end(state, transfer, TransferState.CANCELLED, command.at_ms)
    return TransferChanged(transfer.transfer_id)


def retry_transfer(state: MetaState, command: cmd.RetryTransfer) -> Result:
    transfer = need_open(state, command.transfer_id)
    if transfer.is_local:
        raise RefusedError(
            Reason.CONFLICT,
            f"Only the machine that began task {transfer.transfer_id} can read its source.",
            "Repeat `curve volume import` there.",
        )
    if is_paused(state, transfer.remote):
        raise paused_refusal(transfer.remote)
    remote = replace(transfer.remote, secrets=command.secrets)
    return restart(state, replace(transfer, remote=remote))


def need_open(state: MetaState, transfer_id: int) -> Transfer:
    if transfer_id not in state.transfers.open:
        raise RefusedError(
            Reason.NOT_FOUND,
            f"There is no unfinished backup or load with the id {transfer_id}.",
            "See: curve task list",
        )
    return state.transfers.open[transfer_id]
