"""The calls about layers of curve.v1.ChunkserverAdmin, over the channels of the other commands.

Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter

from curve_py.proto import chunkserver_pb2 as pb
from metaserver.adapters.chunkserver_gateway import GrpcChunkserverGateway
from metaserver.domain.layer_ports import (
    NO_HOLD,
    Hold,
    LayerItem,
    LayerStep,
    OwnerSpace,
    StoreCount,
)
from metaserver.domain.ports import CopysetOutcome, UnreachableError
from metaserver.features.chunkservers.records import Chunkserver

_STEPS = {
    LayerStep.HOLD: pb.LAYER_STEP_HOLD,
    LayerStep.CUT: pb.LAYER_STEP_CUT,
    LayerStep.BRANCH: pb.LAYER_STEP_BRANCH,
    LayerStep.FLATTEN: pb.LAYER_STEP_FLATTEN,
    LayerStep.LOAD: pb.LAYER_STEP_LOAD,
}
_CALL_SECONDS = 2.0
_COUNT_SECONDS = 6.0
_SPACE_ITEMS_MAX = 4096  # of one GetSnapshotSpace


class GrpcLayerGateway(GrpcChunkserverGateway):
    """Implements layer_ports.LayerGateway and SpaceGateway in addition."""

    async def change_layers(
        self, store: Chunkserver, step: LayerStep, items: Sequence[LayerItem], hold: Hold = NO_HOLD
    ) -> CopysetOutcome:
        named = {item.volume_id for item in items}
        if step is not LayerStep.BRANCH:  # a branch only reads its snapshot
            named.update(item.snapshot_id for item in items)
        request = pb.ChangeLayersRequest(
            store_id=store.store_id,
            step=_STEPS[step],
            items=_item_messages(items),
            hold_id=hold.hold_id,
            hold_ms=hold.duration_ms,
            state_version=self._version_with(named),
        )
        answer = await self._call(store.admin_address, "ChangeLayers", request, _CALL_SECONDS)
        return _outcome(answer)

    async def layer_serials(self, store: Chunkserver, copyset_id: int) -> dict[int, int] | None:
        request = pb.ListLayerNamesRequest(store_id=store.store_id, copyset_id=copyset_id)
        answer = await self._call(store.admin_address, "ListLayerNames", request, _CALL_SECONDS)
        return {name.volume_id: name.serial for name in answer.names} if answer.led_here else None

    async def freed_bytes(
        self, store: Chunkserver, items: Sequence[LayerItem]
    ) -> tuple[CopysetOutcome, list[int]]:
        """A copyset counts as led only if it was in every message that named it."""
        led = {item.copyset_id for item in items}
        hints: list[tuple[int, bytes | None]] = []
        sizes: list[int] = []
        for first in range(0, len(items), _SPACE_ITEMS_MAX):
            part = items[first : first + _SPACE_ITEMS_MAX]
            request = pb.GetSnapshotSpaceRequest(
                store_id=store.store_id, items=_item_messages(part)
            )
            address = store.admin_address
            answer = await self._call(address, "GetSnapshotSpace", request, _CALL_SECONDS)
            if len(answer.freed_bytes) != len(part):
                raise UnreachableError(f"{address} has not answered for every snapshot.")
            outcome = _outcome(answer.outcome)
            led -= {item.copyset_id for item in part}.difference(outcome.applied)
            hints += outcome.not_leader
            sizes += answer.freed_bytes
        return CopysetOutcome(tuple(led), tuple(hints)), sizes

    async def count_space(self, store: Chunkserver, copyset_ids: Sequence[int]) -> StoreCount:
        request = pb.CountSpaceRequest(store_id=store.store_id, copyset_ids=copyset_ids)
        answer = await self._call(store.admin_address, "CountSpace", request, _COUNT_SECONDS)
        figures_of = attrgetter(*OwnerSpace._fields)
        owners = {each.owner_id: OwnerSpace(*figures_of(each)) for each in answer.owners}
        return StoreCount(answer.counted, answer.postponed, answer.used_bytes, owners)


def _item_messages(items: Sequence[LayerItem]) -> list[pb.LayerItem]:
    return [pb.LayerItem(**item._asdict()) for item in items]


def _outcome(answer: pb.CopysetOutcome) -> CopysetOutcome:
    return CopysetOutcome(
        tuple(answer.applied_copyset_ids),
        tuple((hint.copyset_id, hint.leader_store_id or None) for hint in answer.not_leader),
        tuple(answer.no_space_copyset_ids),
        tuple(answer.refused_copyset_ids),
        tuple(answer.working_copyset_ids),
    )
