"""Compares the layers of a copyset with the state, after a forced reconfiguration.

The surviving replica may lack the end of the copyset's log, and with it cuts, branches and
deletions that were confirmed long ago. write_offs.py calls this before it admits clients. A lost
branch or deletion is repeated. A lost cut cannot be, so its snapshot is marked as damaged. Every
step is idempotent. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Iterable

from metaserver.domain.layer_ports import LayerGateway, LayerItem, LayerStep
from metaserver.domain.ports import UnreachableError
from metaserver.domain.reach import reached_copysets
from metaserver.domain.survey import SurveyGateway
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.clones.commands.clones import branch_items
from metaserver.features.snapshots.commands.snapshots import MarkSnapshotDamaged
from metaserver.features.snapshots.layer_orders import by_copyset
from metaserver.features.volumes.records import plain_id
from metaserver.service.passes import in_slices
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)


class LostLayers:
    """One per process."""

    def __init__(
        self, replicator: Replicator, gateway: SurveyGateway, layers: LayerGateway
    ) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._layers = layers

    async def repair(self, leader: bytes, copyset_ids: Collection[int], seconds: float) -> set[int]:
        """Returns those of the copysets, all led by `leader`, that now agree with the state."""
        state = self._replicator.state
        if not copyset_ids:
            return set()
        # Read before the copysets are asked, so that a newer snapshot cannot count as lost.
        branches, cuts = await self._expected(copyset_ids)
        store = state.chunkservers[leader]

        async def repair_one(copyset_id: int) -> bool:
            try:
                async with asyncio.timeout(seconds):
                    own = branches.get(copyset_id, []), cuts.get(copyset_id, [])
                    return await self._repair(store, copyset_id, *own)
            except (UnreachableError, TimeoutError) as error:
                _log.info("layers are compared again", extra={"error": str(error)})
                return False

        repaired = await asyncio.gather(*map(repair_one, copyset_ids))
        return {i for i, is_repaired in zip(copyset_ids, repaired, strict=True) if is_repaired}

    async def _expected(
        self, copyset_ids: Collection[int]
    ) -> tuple[dict[int, list[LayerItem]], dict[int, list[LayerItem]]]:
        """The branches and the cuts, by copyset."""
        state, wanted = self._replicator.state, set(copyset_ids)
        pool_ids = {copyset_id >> 32 for copyset_id in wanted}
        branches: list[LayerItem] = []
        cuts: list[LayerItem] = []
        async for volume_id in in_slices(state.volumes):
            volume = state.volumes.get(volume_id)
            if volume is None or volume.pool_id not in pool_ids:
                continue
            branch = volume.branch
            if branch and (not branch.loads or branch.snapshot_id in state.transfers.loads):
                branches += (i for i in branch_items(state, volume) if i.copyset_id in wanted)
            if volume.snapshot and not (volume.is_pending or volume.snapshot.damaged):
                reached = wanted.intersection(c.copyset_id for c in reached_copysets(state, volume))
                cuts += (LayerItem(copyset_id, 0, volume.data_id) for copyset_id in reached)
        return by_copyset(branches), by_copyset(cuts)

    async def _repair(
        self,
        store: Chunkserver,
        copyset_id: int,
        branches: Iterable[LayerItem],
        cuts: Iterable[LayerItem],
    ) -> bool:
        serials = await self._layers.layer_serials(store, copyset_id)
        if serials is None:
            return False
        for cut in cuts:
            if cut.snapshot_id not in serials:
                about = {"snapshot": cut.snapshot_id, "copyset": copyset_id}
                _log.warning("a snapshot has lost its cut", extra=about)
                if snapshot := self._replicator.state.stored_as(cut.snapshot_id):
                    await self._replicator.submit(MarkSnapshotDamaged(snapshot.volume_id))
        # Branches come before deletions, because a branch may need a snapshot that was deleted.
        for branch in branches:
            is_lost = serials.get(branch.volume_id, 0) < branch.serial
            if is_lost and not await self._repeat_branch(store, branch):
                return False
        # No other copyset would tell a restore that an id is deleted, because they prune.
        contents = await self._gateway.describe_copyset(store, copyset_id)
        state, known_ids = self._replicator.state, {*serials, *contents.fences, *contents.enrolled}
        first_id = state.restoration.first_volume_id if state.restoration else 0
        accounted_ids = range(first_id, state.counters.next_volume_id)
        for volume_id in sorted(known_ids):
            if not state.stored_as(volume_id) and plain_id(volume_id) in accounted_ids:
                outcome = await self._gateway.delete_volume(
                    store.admin_address, store.store_id, volume_id, [copyset_id]
                )
                if copyset_id not in (*outcome.applied, *outcome.no_space):
                    return False
        return True

    async def _repeat_branch(self, store: Chunkserver, branch: LayerItem) -> bool:
        """Whether the leader has answered. If it refuses, the volume keeps what the copyset has,
        like any volume that has lost writes.
        """
        step = LayerStep.LOAD if branch.base_chunks else LayerStep.BRANCH
        outcome = await self._layers.change_layers(store, step, [branch])
        if outcome.refused or outcome.no_space:
            about = {"volume": branch.volume_id, "copyset": branch.copyset_id}
            _log.warning("a clone or rollback is lost in a copyset", extra=about)
        return bool(outcome.applied or outcome.refused or outcome.no_space)
