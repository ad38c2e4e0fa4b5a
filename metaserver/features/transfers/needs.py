"""Estimates how much a move, a clone into another pool or a flattening will write.

A store says how much each named layer holds, what all layers of one volume hold, and how much of a
snapshot its only child covers. It knows no other overlap, so an estimate is too high rather than
too low, and never above the volume's size plus its snapshots. All figures are the bytes of one
replica. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter
from collections.abc import Iterable, Sequence

from curve_py.base.types import CONDITION_VOLUMES_MAX
from curve_py.errors import UnavailableError
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.layer_orders import LayerOrders
from metaserver.features.snapshots.records import Layer
from metaserver.features.volumes.records import Volume, data_id
from metaserver.service.metaserver import Metaserver

_OVERLAP_SECONDS = 2.0


class Needs:
    """All methods raise UnavailableError if no store of the pool answers."""

    def __init__(self, metaserver: Metaserver, orders: LayerOrders) -> None:
        self._meta = metaserver
        self._orders = orders

    @property
    def _state(self) -> MetaState:
        return self._meta.replicator.state

    async def held_bytes(self, pool_id: int, data_ids: Iterable[int]) -> dict[int, int]:
        """By data id: the layer of a snapshot or a load's base, or all layers of a volume."""
        state, ids = self._state, sorted(set(data_ids))
        if (pool := state.pools.get(pool_id)) is None:
            raise UnavailableError("The pool was deleted.")
        replica_counts = Counter(i for each in state.copysets_of(pool) for i in each.replicas)
        sums: Counter[int] = Counter()

        async def ask(store_id: bytes) -> int:
            """Returns how many replicas have been counted."""
            store, sizes = state.chunkservers.get(store_id), []
            if store is None or self._meta.health.state_of(store_id) is not StoreState.UP:
                return 0
            with contextlib.suppress(UnreachableError):
                for first in range(0, len(ids), CONDITION_VOLUMES_MAX):
                    part = ids[first : first + CONDITION_VOLUMES_MAX]
                    gateway = self._meta.gateway
                    sizes += await gateway.volumes_bytes(store.admin_address, store_id, part)
            if len(sizes) != len(ids):
                return 0
            sums.update(dict(zip(ids, sizes, strict=True)))
            return replica_counts[store_id]

        if not (counted := sum(await asyncio.gather(*map(ask, replica_counts)))):
            raise UnavailableError(f"No store of pool '{pool.name}' answers.")
        return {each: sums[each] * pool.copyset_count // counted for each in ids}

    async def own_bytes(self, volume: Volume) -> int:
        return (await self.held_bytes(volume.pool_id, [volume.data_id]))[volume.data_id]

    async def of_move(self, volume: Volume) -> int:
        """The volume's own layers, and a copy of what it inherits."""
        covered = await self._orders.freed_bytes(self._rounds_of(volume), _OVERLAP_SECONDS)
        own_bytes = await self.own_bytes(volume)
        # The target overwrites in place what the volume has overwritten behind these snapshots.
        own_bytes -= sum(size for i, size in covered.items() if i in self._state.volumes)
        return max(0, own_bytes) + await self.of_flattening(volume)

    def _rounds_of(self, volume: Volume) -> list[Volume]:
        """The hidden snapshots that the volume's move is comparing."""
        state = self._state
        task = state.transfers.moves.get(volume.volume_id)
        ids = (task.snapshot_id, task.move.copied_id) if task and task.move else ()
        hidden = (i for i in ids if i in state.snapshots.hidden)
        return [state.volumes[i] for i in hidden if state.lineage.child_count(i) == 1]

    async def of_copy(self, source: Volume) -> int:
        """The content of a volume or a snapshot, without its history."""
        lineage, source_id = self._state.lineage, source.volume_id
        top = lineage.layers.get(source_id, Layer(source_id, source_id, 0))
        layers = [top, *lineage.ancestors(source_id)]
        return min(source.size_bytes, await self._read_bytes(source, layers, top_counts=True))

    async def of_flattening(self, volume: Volume) -> int:
        """What the volume's oldest own layer reads from the layers of other volumes."""
        ancestors = list(self._state.lineage.ancestors(volume.volume_id))
        inherited = [each for each in ancestors if each.volume_id != volume.volume_id]
        if not inherited:
            return 0
        own_ids = [each.layer_id for each in ancestors if each.volume_id == volume.volume_id]
        oldest = self._state.volumes.get(own_ids[-1]) if own_ids else volume
        covered_bytes = await self.own_bytes(oldest) if oldest else 0
        read_bytes = await self._read_bytes(volume, inherited, top_counts=False)
        return max(0, min(read_bytes, volume.size_bytes - covered_bytes))

    async def _read_bytes(
        self, reader: Volume, layers: Sequence[Layer], *, top_counts: bool
    ) -> int:
        """The data in a chain, newest layer first, less what later layers are known to cover.
        With `top_counts`, nothing covers the first layer.
        """
        state = self._state
        heads = {each.volume_id for each in layers}
        layer_ids = [each.layer_id for each in layers]
        named_ids = [i for i in layer_ids if i in state.volumes and i not in heads]
        # A head or a deleted snapshot is measured as its volume without that volume's snapshots.
        owners = {each.volume_id for each in layers if each.layer_id not in named_ids}
        parts = {owner: {*state.snapshots.find(By.VOLUME_ID, owner)} for owner in owners}
        for layer in layers:
            if layer.volume_id in owners and layer.layer_id in named_ids:
                parts[layer.volume_id].add(layer.layer_id)
        overlapped = []
        for i in named_ids:
            if state.lineage.child_count(i) != 1 or state.snapshots.find(By.COPY_OF, i):
                continue
            is_uncovered = top_counts and i == layers[0].layer_id
            if state.volumes[i].snapshot and not is_uncovered:
                overlapped.append(state.volumes[i])
        ids = {*named_ids, *parts}.union(*parts.values())
        stored = await self.held_bytes(reader.pool_id, (data_id(i, reader.moves) for i in ids))
        held = {i: stored[data_id(i, reader.moves)] for i in ids}
        total_bytes = sum(held[i] for i in named_ids)
        for owner, snapshot_ids in parts.items():
            total_bytes += max(0, held[owner] - sum(held[i] for i in snapshot_ids))
        overlapped = [each for each in overlapped if each.volume_id in self._state.volumes]
        covered = await self._orders.freed_bytes(overlapped, _OVERLAP_SECONDS)
        return total_bytes - sum(min(held[i], size_bytes) for i, size_bytes in covered.items())
