"""The parts of a move between pools that the commands of other features apply (R27).

A worker copies one snapshot after the other into the *target*, a hidden volume in the new pool. The
target gets a *twin* of each snapshot that users see. The ids of these hidden records are the data
ids that their originals get at the switch, so the stores never notice that. Thread: the asyncio
loop.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from metaserver.domain.fencing import raised, without_attachments
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.reach import remove_volume
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.attachments.records import Fence
from metaserver.features.transfers.records import PoolMove, PoolMoveStep, Transfer
from metaserver.features.volumes.records import Branch, Volume, data_id, facts_of, moves_in


def move_of(transfer: Transfer) -> PoolMove:
    assert transfer.move is not None
    return transfer.move


def put_move(state: MetaState, transfer: Transfer, move: PoolMove) -> Transfer:
    transfer = replace(transfer, move=move)
    state.put_transfer(transfer)
    return transfer


def renew_maps(state: MetaState, volume_id: int) -> None:
    state.put_volume(replace(state.volumes[volume_id], version=state.next_version()))


# --- What is copied next --------------------------------------------------------------------------


def snapshots_of(state: MetaState, volume_id: int) -> list[Volume]:
    """Those that users see, oldest first. No later one is smaller."""
    snapshots = map(state.volumes.__getitem__, state.snapshots.find(By.VOLUME_ID, volume_id))
    return sorted(snapshots, key=lambda each: facts_of(each).serial)


def twin_id(move: PoolMove, snapshot_id: int) -> int:
    return data_id(snapshot_id, moves_in(move.target_id))


def next_to_copy(state: MetaState, transfer: Transfer) -> Volume | None:
    """The oldest snapshot without a twin."""
    move, snapshots = move_of(transfer), snapshots_of(state, transfer.volume_id)
    return next((s for s in snapshots if twin_id(move, s.volume_id) not in state.volumes), None)


def _base_of(state: MetaState, layer_id: int, last_id: int, has_twin: Callable[[int], bool]) -> int:
    """The snapshot on which the copy of a layer builds, if that of `last_id` comes before it.

    After a rollback, this is the snapshot that the volume went back to. If that one is deleted, the
    target cannot go back to it, and the last copy is the nearest.
    """
    if state.log_version < LOG_0_7 or state.lineage.parent_of(layer_id) == last_id:
        return last_id
    below_last = {last_id, *(each.layer_id for each in state.lineage.ancestors(last_id))}
    for layer in state.lineage.ancestors(layer_id):
        if has_twin(layer.layer_id):
            return layer.layer_id
        if layer.layer_id in below_last:
            break
    return last_id


def later_copies(state: MetaState, transfer: Transfer) -> Iterator[tuple[Volume, Volume]]:
    """What follows the copy of a user's snapshot, each with its base. The volume comes last."""
    move, snapshots = move_of(transfer), snapshots_of(state, transfer.volume_id)
    ids, last_id = {each.volume_id for each in snapshots}, transfer.snapshot_id
    for each in (*snapshots, state.volumes[transfer.volume_id]):
        has_twin = each.snapshot and twin_id(move, each.volume_id) in state.volumes
        if not has_twin and each.volume_id != transfer.snapshot_id:
            yield each, state.volumes[_base_of(state, each.volume_id, last_id, ids.__contains__)]
            last_id = each.volume_id


def _follow_rollback(state: MetaState, move: PoolMove, snapshot: Volume) -> PoolMove:
    """Rolls the target back as the volume was, so that the twins share what their originals do.

    The worker attaches the target again, which waits until every copyset has applied the branch.
    """

    def has_twin(layer_id: int) -> bool:
        return layer_id in state.volumes and twin_id(move, layer_id) in state.volumes

    base_id = _base_of(state, snapshot.volume_id, move.copied_id, has_twin)
    if base_id != move.copied_id:
        target, twin = state.volumes[move.target_id], state.volumes[twin_id(move, base_id)]
        branch = Branch(state.next_version(), twin.volume_id, twin.size_bytes, target.size_bytes)
        target = replace(without_attachments(target, ()), branch=branch, version=branch.serial)
        state.put_volume(target)
        state.lineage.branch(target.volume_id, twin.volume_id)
    return replace(move, copied_id=base_id)


def begin_copy(state: MetaState, transfer: Transfer, snapshot: Volume) -> None:
    """If the volume has grown, the worker's next attach fences the added copysets (R12)."""
    move = _follow_rollback(state, move_of(transfer), snapshot)
    target = state.volumes[move.target_id]
    if snapshot.size_bytes > target.size_bytes:
        target = replace(target, size_bytes=snapshot.size_bytes, version=state.next_version())
        state.put_volume(without_attachments(target, ()))
    reading = replace(transfer, snapshot_id=snapshot.volume_id)
    put_move(state, reading, replace(move, offset_bytes=0))


def offer_round(state: MetaState, hidden: Volume) -> None:
    """A move that has caught up takes a new hidden snapshot, before the leader can discard it."""
    transfer = state.transfers.moves.get(facts_of(hidden).volume_id)
    if transfer is None or transfer.snapshot_id or not transfer.is_active:
        return
    if move_of(transfer).step is not PoolMoveStep.SWITCHED and not next_to_copy(state, transfer):
        begin_copy(state, transfer, hidden)


def twins_of(state: MetaState, move: PoolMove) -> list[Volume]:
    """Returns the hidden snapshots of the move's target in order of id. They include the empty
    snapshot, and twins whose originals are deleted by now.
    """
    hidden = map(state.volumes.__getitem__, sorted(state.snapshots.hidden))
    return [each for each in hidden if each.snapshot and each.snapshot.volume_id == move.target_id]


# --- Pausing the clients --------------------------------------------------------------------------


def shut(volume: Volume, epoch: int) -> Volume:
    """With a fence that admits nobody. `epoch` is given to no client, and the floor rises to it, so
    that a detach admits none of the other attachments again.
    """
    fence = Fence(epoch, epoch, (epoch,))
    return replace(volume, fence=fence, fence_seq=volume.fence_seq + 1, next_epoch=epoch + 1)


def is_frozen(state: MetaState, volume: Volume) -> bool:
    """Whether no client can change the volume before its `next_epoch` rises."""
    return state.is_paused(volume.volume_id) and volume.fenced_seq >= volume.fence_seq


def thaw(state: MetaState, transfer: Transfer) -> Transfer:
    """Admits the volume's clients again, with new epochs, and without the move's limit."""
    volume = state.volumes[transfer.volume_id]
    if state.is_paused(volume.volume_id):
        first, seq = volume.next_epoch, volume.fence_seq + 1
        attachments = tuple(
            replace(each, epoch=epoch, fence_seq=seq)
            for epoch, each in enumerate(volume.attachments, first)
        )
        last = first + max(len(attachments) - 1, 0)  # it rises without attachments too
        fence = raised(volume.fence, (each.epoch for each in attachments), last)
        volume = replace(
            volume, attachments=attachments, fence=fence, fence_seq=seq, next_epoch=last + 1
        )
    state.put_volume(replace(volume, version=state.next_version()))
    move = replace(move_of(transfer), step=PoolMoveStep.COPYING, write_bandwidth=0)
    return put_move(state, transfer, move)


def discard_target(state: MetaState, move: PoolMove) -> None:
    """The twins go first, because a restore takes one that outlives its target for proof of a
    switch (R27).
    """
    target, twins = state.volumes[move.target_id], twins_of(state, move)
    for hidden in (target, *twins):
        remove_volume(state, hidden)
    after = tuple(each.data_id for each in twins)
    state.put_deletion(replace(state.deletions[target.data_id], after=after))
