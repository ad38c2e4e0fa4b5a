"""The calls of curve.v1.MetaService about the trash. Thread: the asyncio loop."""

from __future__ import annotations

import heapq
from typing import Any

from curve_py.errors import NotFoundError
from curve_py.proto import meta_pb2 as pb
from metaserver.domain import admin_commands as cmd
from metaserver.domain.entities import Deleted, Volume
from metaserver.entrypoints import convert
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.metaserver import now_ms

_PAGE_MAX = 200


class TrashServicer(ServicerBase):
    async def ListTrash(self, request: pb.ListTrashRequest, _: Any) -> pb.ListTrashResponse:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        pool = state.pool_of_name(request.pool_name)
        if request.pool_name and pool is None:
            raise NotFoundError(f"There is no pool '{request.pool_name}'.", "See: curve pool list")
        limit, after = min(request.limit or _PAGE_MAX, _PAGE_MAX), request.after_volume_id
        own = (i for i in state.trash if not pool or state.volumes[i].pool_id == pool.pool_id)
        ids = heapq.nsmallest(limit + 1, (i for i in own if i > after))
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

    async def RestoreVolume(self, request: pb.RestoreVolumeRequest, _: Any) -> pb.Volume:
        request_id = convert.request_id_of(request.header)
        convert.check_reference(request.name, request.volume_id)
        result = await self._meta.change(
            cmd.RestoreVolume(
                request_id, request.name, request.volume_id, request.new_name, now_ms()
            )
        )
        assert isinstance(result, Volume)
        return convert.volume_message(self._replicator.state, result)

    async def PurgeVolume(self, request: pb.PurgeVolumeRequest, _: Any) -> pb.DeleteVolumeResponse:
        request_id = convert.request_id_of(request.header)
        convert.check_reference(request.name, request.volume_id)
        command = cmd.PurgeVolume(request_id, request.name, request.volume_id)
        result = await self._meta.change(command)
        assert isinstance(result, Deleted)
        return pb.DeleteVolumeResponse(volume_id=result.volume_id)
