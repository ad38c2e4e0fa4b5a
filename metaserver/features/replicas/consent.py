"""What goes with the consent to a loss: its volumes are named, and their users are fenced (R21).

A file system or a database that carried on over lost writes would corrupt itself. The commands here
are those of earlier releases, so they work in any cluster. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Collection, Iterator, Sequence
from typing import Any

from curve_py.proto import meta_pb2 as pb
from metaserver.domain.command import Command
from metaserver.domain.reach import reached_indexes
from metaserver.domain.results import Refusal
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.attachments.commands.attaching import DetachVolume
from metaserver.features.attachments.commands.publications import UnpublishVolume
from metaserver.features.gateways.commands.exports import DeleteExport
from metaserver.features.volumes.records import Volume
from metaserver.service.metaserver import error_of
from metaserver.service.passes import in_slices
from metaserver.service.replicator import Replicator

NAMES_MAX = 5000  # of each kind in one answer
_COMMANDS_AT_ONCE = 64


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
    await submit_all(replicator, endings, "The volume may have lost writes.")


def _endings(state: MetaState, volume: Volume, spares_waiting: bool) -> Iterator[Command[Any]]:
    # A gateway would attach the volume again, and its NVMe hosts would notice nothing.
    if export := state.exports.get(volume.volume_id):
        unpublish = UnpublishVolume(b"", volume.volume_id, "")
        yield unpublish if export.published else DeleteExport(b"", volume.volume_id)
        return
    for each in volume.attachments:
        if volume.is_active(each) or not spares_waiting:
            yield DetachVolume(b"", volume.volume_id, each.attachment_id)


async def submit_all(
    replicator: Replicator, commands: Sequence[Command[Any]], reason: str = ""
) -> None:
    """Raises CurveError, also if one is refused."""
    for first in range(0, len(commands), _COMMANDS_AT_ONCE):
        part = commands[first : first + _COMMANDS_AT_ONCE]
        for result in await asyncio.gather(*(replicator.submit(each, reason) for each in part)):
            if isinstance(result, Refusal):
                raise error_of(result)
