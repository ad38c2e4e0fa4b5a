"""The life of a backup, a load or a move: how it begins, starts again and ends.

Invariants: an ended transfer has neither secrets nor attachments. The base of a load is deleted
only when the present run has written all of it, or when nothing reads through it, because its gaps
read as zeros from then on (R17). Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import replace

from curve_py.base.types import POLICY_MARK
from curve_py.errors import ErrorKind
from metaserver.domain import pool_moves
from metaserver.domain.fencing import without_attachments
from metaserver.domain.key_scope import is_revoked
from metaserver.domain.policies import is_verify_due
from metaserver.domain.reach import remove_volume
from metaserver.domain.results import Reason, RefusedError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.records import Schedule
from metaserver.features.transfers.records import (
    NO_PROGRESS,
    Remote,
    Transfer,
    TransferChanged,
    TransferKind,
    TransferState,
)
from metaserver.features.volumes.records import Volume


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
    """Whether the key that has ordered these backups was revoked."""
    return remote.owner is not None and is_revoked(state, remote.owner)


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
    state.put_transfer(replace(new, verify=is_verify_due(state, schedule, at_ms)))


def follow_schedules(
    state: MetaState, volume: Volume, at_ms: int, *, only_policies: bool = False
) -> None:
    """An unfinished backup follows its schedule, so that it uses no outdated key or retention.
    That of a paused policy is cancelled, because its end would delete older backups.
    """
    for transfer in [each for each in state.transfers.of(volume.volume_id) if each.schedule]:
        if only_policies and not transfer.schedule.startswith(POLICY_MARK):
            continue
        schedule = volume.schedule(transfer.schedule)
        remote = remote_of(schedule) if schedule else None
        policy = state.policies.get(schedule.policy) if schedule else None
        if remote is None or (policy and policy.paused):
            end(state, transfer, TransferState.CANCELLED, at_ms)
        elif remote != transfer.remote and not is_paused(state, remote):
            restart(state, replace(transfer, remote=remote))


def restart(state: MetaState, transfer: Transfer) -> TransferChanged:
    progress = replace(transfer.progress, error="", error_kind="", remedy="", verdict="")
    active = replace(transfer, state=TransferState.ACTIVE, progress=progress, ended_at_ms=0)
    state.put_transfer(replace(active, run=transfer.run + 1))
    return TransferChanged(transfer.transfer_id)


def reload_pool(state: MetaState, pool_id: int) -> None:
    """The pool may have lost writes, so its loads begin again at the start, and its moves end."""
    for each in list(state.transfers.moves.values()):
        pool_ids = {state.volumes[i].pool_id for i in each.used_ids if i in state.volumes}
        if pool_id in pool_ids and not each.has_switched:
            cause = f"A forced reconfiguration may have lost data in '{state.pools[pool_id].name}'."
            abandon(state, each, each.started_at_ms, cause, "Repeat the move.")
    for load in list(state.transfers.loads.values()):
        if state.volumes[load.base_id].pool_id == pool_id:
            restart(state, replace(load, progress=NO_PROGRESS))


def abandon(state: MetaState, transfer: Transfer, at_ms: int, cause: str, remedy: str) -> None:
    kind = ErrorKind.CONFLICT.value
    progress = replace(transfer.progress, error=cause, error_kind=kind, remedy=remedy)
    end(state, replace(transfer, progress=progress), TransferState.CANCELLED, at_ms)


def release_snapshots(state: MetaState, transfer: Transfer) -> None:
    """A worker that died has left its attachments, also on the base of an incremental backup."""
    related = state.snapshots.find(By.VOLUME_ID, transfer.volume_id)
    for snapshot in filter(None, map(state.volumes.get, sorted({transfer.snapshot_id, *related}))):
        others = tuple(a for a in snapshot.attachments if a.holder != transfer.holder)
        if others != snapshot.attachments:
            changed = replace(snapshot, version=state.next_version())
            state.put_volume(without_attachments(changed, others))


def end(state: MetaState, transfer: Transfer, how: TransferState, at_ms: int) -> None:
    release_snapshots(state, transfer)
    if transfer.move:
        if how is TransferState.CANCELLED:
            pool_moves.discard_target(state, transfer.move)
        transfer = pool_moves.thaw(state, transfer)
    if transfer.kind is TransferKind.FLATTEN:
        clone = state.volumes.get(transfer.volume_id)
        if clone and clone.flattening:
            state.put_volume(replace(clone, flattening=False, version=state.next_version()))
    if how is not TransferState.FAILED:
        transfer = replace(transfer, remote=replace(transfer.remote, secrets=""))
        if base := state.volumes.get(transfer.base_id):
            remove_volume(state, base)
    state.put_transfer(replace(transfer, state=how, ended_at_ms=at_ms))
