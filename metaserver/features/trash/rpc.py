"""The RPCs about the trash."""

from __future__ import annotations

from typing import Any

from curve_py.base import clock
from curve_py.errors import NotFoundError
from curve_py.proto import meta_pb2 as pb
from metaserver.api.convert import check_reference, request_id_of
from metaserver.api.rpc import PROVISIONERS, VIEWERS, Calls, rpc
from metaserver.domain.snapshot_index import By, common_ids, ids_after
from metaserver.domain.touches import TRASHED, UNTRASHED, Touches
from metaserver.features.trash.commands import PurgeVolume, RestoreVolume
from metaserver.service.acting_key import visible_ids, visible_pools

_PAGE_MAX = 200


class TrashCalls(Calls):
    @rpc(VIEWERS, Touches(pool="pool_name"))
    async def ListTrash(self, request: pb.ListTrashRequest, _: Any) -> pb.ListTrashResponse:
        state = await self._replicator.read_barrier()
        pool = state.pool_of_name(request.pool_name)
        if request.pool_name and pool is None:
            raise NotFoundError(f"There is no pool '{request.pool_name}'.", "See: curve pool list")
        limit, after = min(request.limit or _PAGE_MAX, _PAGE_MAX), request.after_volume_id
        pools = (each.name for each in visible_pools(state) if request.pool_name in ("", each.name))
        lists = [visible_ids(state, By.POOL_TRASH, each) for each in pools]
        if request.name:
            namesakes = state.snapshots.find(By.TRASH_NAME, request.name)
            lists = [common_ids(each, namesakes) for each in lists]
        ids = sorted(i for each in lists for i in ids_after(each, after, limit + 1))
        answer = pb.ListTrashResponse(next_after_volume_id=ids[limit - 1] if ids[limit:] else 0)
        for volume_id in ids[:limit]:
            volume, trashed = state.volumes[volume_id], state.trash[volume_id]
            answer.volumes.add(
                volume_id=volume_id,
                name=volume.name,
                pool_name=state.pools[volume.pool_id].name,
                size_bytes=volume.size_bytes,
                deleted_at_ms=trashed.deleted_at_ms,
                expires_at_ms=trashed.expires_at_ms,
                is_share=trashed.share is not None,
                labels=dict(volume.labels),
            )
        return answer

    @rpc(PROVISIONERS, UNTRASHED)
    async def RestoreVolume(self, request: pb.RestoreVolumeRequest, _: Any) -> pb.Volume:
        request_id = request_id_of(request.header)
        check_reference(request.name, request.volume_id)
        return await self._change_volume(
            RestoreVolume(
                request_id, request.name, request.volume_id, request.new_name, clock.now_ms()
            )
        )

    @rpc(PROVISIONERS, TRASHED)
    async def PurgeVolume(self, request: pb.PurgeVolumeRequest, _: Any) -> pb.DeleteVolumeResponse:
        request_id = request_id_of(request.header)
        check_reference(request.name, request.volume_id)
        command = PurgeVolume(request_id, request.name, request.volume_id)
        result = await self._meta.change(command)
        return pb.DeleteVolumeResponse(volume_id=result.volume_id)
