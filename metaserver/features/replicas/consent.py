"""What goes with the consent to a loss: its volumes are named, fenced and marked (R21).

A file system or a database that carried on over lost writes would corrupt itself, and the owner of
a volume is often not the operator who consents. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from curve_py.base import clock
from curve_py.proto import meta_pb2 as pb
from metaserver.domain.command import Command
from metaserver.domain.data_loss import has_loss_marks, loss_label, may_hold_data
from metaserver.domain.reach import reached_indexes
from metaserver.domain.results import Refusal
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.attachments.commands.attaching import DetachVolume
from metaserver.features.attachments.commands.publications import UnpublishVolume
from metaserver.features.gateways.commands.exports import DeleteExport
from metaserver.features.pool_moves.commands import AbandonPoolMove
from metaserver.features.volumes.commands.data_loss import MarkDataLoss
from metaserver.features.volumes.commands.labelling import LabelVolume
from metaserver.features.volumes.records import Volume
from metaserver.service.metaserver import error_of
from metaserver.service.passes import in_slices
from metaserver.service.replicator import Replicator

NAMES_MAX = 5000  # of each kind in one answer
_COMMANDS_AT_ONCE = 64
_MARKS_AT_ONCE = 256
_MARKING_PASSES_MAX = 4
_REASON = "The volume may have lost writes."


async def volumes_in(
    state: MetaState, copyset_ids: Collection[int], *, in_use: bool = False
) -> list[Volume]:
    """The volumes and snapshots that reach one of the copysets; with `in_use`, the used ones."""
    indexes: dict[int, set[int]] = {}
    for copyset_id in copyset_ids:
        indexes.setdefault(copyset_id >> 32, set()).add(copyset_id & 0xFFFFFFFF)
    pools = dict(state.pools)
    if in_use and indexes:
        ids = sorted({*state.snapshots.under(By.ATTACHED_TO), *state.exports})
    else:
        ids = [i for pool_id in indexes for i in state.snapshots.of_pool(pool_id)]
    return [
        each
        async for volume_id in in_slices(ids)
        if (each := state.volumes.get(volume_id))
        and each.pool_id in indexes
        and not indexes[each.pool_id].isdisjoint(reached_indexes(pools[each.pool_id], each))
    ]


async def loss_message(state: MetaState, copyset_ids: Collection[int]) -> pb.Loss:
    reaching = await volumes_in(state, copyset_ids)
    return await asyncio.to_thread(_named_loss, reaching, set(state.shares), len(copyset_ids))


def _named_loss(reaching: Sequence[Volume], share_ids: set[int], copyset_count: int) -> pb.Loss:
    volumes = sorted(each.name for each in reaching if each.is_plain)
    snapshots = [each.name for each in reaching if each.is_listed_snapshot]
    return pb.Loss(
        copyset_count=copyset_count,
        volumes=volumes[:NAMES_MAX],
        volume_count=len(volumes),
        snapshots=heapq.nsmallest(NAMES_MAX, snapshots),
        snapshot_count=len(snapshots),
        trashed=sorted(each.name for each in reaching if each.trashed)[:NAMES_MAX],
        shares=sorted(each.name for each in reaching if each.volume_id in share_ids)[:NAMES_MAX],
    )


async def fence_users(
    replicator: Replicator, copyset_ids: Collection[int], *, spares_waiting: bool = False
) -> None:
    """Ends the attachments of all volumes in these copysets. Raises CurveError.

    An attach that still waits for its fence has read nothing, so `spares_waiting` may keep it.
    """
    volumes = await volumes_in(replicator.state, copyset_ids, in_use=True)
    endings = [c for each in volumes for c in _endings(replicator.state, each, spares_waiting)]
    await submit_all(replicator, endings, _REASON)


def _endings(state: MetaState, volume: Volume, spares_waiting: bool) -> Iterator[Command[Any]]:
    # A gateway would attach the volume again, and its NVMe hosts would notice nothing.
    if export := state.exports.get(volume.volume_id):
        unpublish = UnpublishVolume(b"", volume.volume_id, "")
        yield unpublish if export.published else DeleteExport(b"", volume.volume_id)
        return
    for each in volume.attachments:
        if volume.is_active(each) or not spares_waiting:
            yield DetachVolume(b"", volume.volume_id, each.attachment_id)


async def mark_losses(
    replicator: Replicator,
    copyset_ids: Collection[int],
    *,
    with_whole_snapshots: Collection[int] = (),
    spares_marked: bool = False,
) -> None:
    """Marks all that may lose data in these copysets. Call it before the loss. Raises CurveError.

    `with_whole_snapshots` are those of them in which a finished snapshot loses nothing unnoticed.
    A further pass finds the snapshots and clones that were created before their source was marked,
    and a volume whose move has switched before it could be cancelled.
    """
    at_ms, spoiling = clock.now_ms(), set(copyset_ids).difference(with_whole_snapshots)
    seen: set[int] = set()
    for _ in range(_MARKING_PASSES_MAX):
        records = [
            each
            for each in await _losing(replicator.state, copyset_ids, spoiling)
            if each.volume_id not in seen and not (spares_marked and each.loss_mark)
        ]
        if not records:
            return
        seen.update(each.volume_id for each in records)
        await _cancel_moves(replicator, records, at_ms)
        for first in range(0, len(records), _MARKS_AT_ONCE):
            await _mark(replicator, records[first : first + _MARKS_AT_ONCE], at_ms)


async def _losing(
    state: MetaState, copyset_ids: Collection[int], spoiling: Collection[int]
) -> list[Volume]:
    spoiled = {each.volume_id for each in await volumes_in(state, spoiling)}
    found = {
        each.volume_id: each
        async for each in in_slices(await volumes_in(state, copyset_ids))
        if each.snapshot is None or each.is_pending or each.volume_id in spoiled
        if may_hold_data(state, each)
    }
    # A clone in another pool is still being loaded from its snapshot, and so are its relatives.
    readers = [base for base, load in state.transfers.loads.items() if load.snapshot_id in found]
    while readers:
        layer_id = readers.pop()
        readers += (child.layer_id for child in state.lineage.children(layer_id))
        if record := state.volumes.get(layer_id):
            found[layer_id] = record
    return list(found.values())


async def _cancel_moves(replicator: Replicator, records: Sequence[Volume], at_ms: int) -> None:
    """A move whose copy may lose writes would put that copy in the place of a whole volume."""
    ids = {each.snapshot.volume_id if each.snapshot else each.volume_id for each in records}
    cause = "Its copy may have lost writes, because replicas of the new pool were given up."
    remedy = "The volume stays in its pool. Move it again."
    commands = [
        AbandonPoolMove(at_ms, each.transfer_id, cause, remedy)
        for each in replicator.state.transfers.moves.values()
        if each.move and each.move.target_id in ids
    ]
    await submit_all(replicator, commands)


async def _mark(replicator: Replicator, records: Sequence[Volume], at_ms: int) -> None:
    if has_loss_marks(replicator.state):
        command = MarkDataLoss(tuple(each.volume_id for each in records), at_ms)
        await submit_all(replicator, [command], _REASON)
        return
    # A standby or a volume with too many labels refuses, which must not stop the recovery.
    plain = (each for each in records if each.is_plain)
    labellings = (LabelVolume(b"", "", v.volume_id, (loss_label(v, at_ms),)) for v in plain)
    await asyncio.gather(*(replicator.submit(each, _REASON) for each in labellings))


async def give_up_history(replicator: Replicator, copyset_ids: Collection[int]) -> None:
    """For copysets whose clients have used one of two histories. Raises CurveError."""
    await fence_users(replicator, copyset_ids, spares_waiting=True)
    await mark_losses(replicator, copyset_ids)


async def submit_all(
    replicator: Replicator, commands: Sequence[Command[Any]], reason: str = ""
) -> None:
    """Raises CurveError, also if one is refused."""
    for first in range(0, len(commands), _COMMANDS_AT_ONCE):
        part = commands[first : first + _COMMANDS_AT_ONCE]
        for result in await asyncio.gather(*(replicator.submit(each, reason) for each in part)):
            if isinstance(result, Refusal):
                raise error_of(result)
