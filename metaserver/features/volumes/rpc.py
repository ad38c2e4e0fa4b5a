"""The RPCs about volumes."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import CHUNK_BYTES, LOSS_LABEL, REGION_CHUNKS, SECTOR_BYTES
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import is_exact_size, parse_device_sector
from curve_py.proto import meta_pb2 as pb
from curve_py.proto import share_pb2
from curve_py.proto.qos_pb2 import SetVolumeQosRequest
from curve_py.records.qos import QosLimits, check_limits
from curve_py.rules.labels import check_keys
from metaserver.api.conditions import assigned, is_assigned, not_of_other_nodes, safe_remotes
from metaserver.api.convert import check_reference, request_id_of, seconds_left, volume_message
from metaserver.api.rpc import MOUNTERS, PROVISIONERS, VIEWERS, Calls, rpc, to
from metaserver.domain.data_loss import has_loss_marks
from metaserver.domain.key_scope import check_writer, reaches
from metaserver.domain.ports import UnreachableError
from metaserver.domain.reach import reached_copysets
from metaserver.domain.results import RefusedError
from metaserver.domain.snapshot_index import By, common_ids, ids_after
from metaserver.domain.state import MetaState
from metaserver.domain.touches import NEW_VOLUME, RENAMED, VOLUME
from metaserver.domain.volume_sizes import asked_size, older_holder
from metaserver.features.volumes.commands.data_loss import AcknowledgeLoss, check_seen
from metaserver.features.volumes.commands.labelling import LabelVolume, check_first_labels
from metaserver.features.volumes.commands.lifecycle import (
    CreateVolume,
    DeleteVolume,
    ResizeVolume,
    SetVolumeQos,
)
from metaserver.features.volumes.commands.renaming import RenameVolume
from metaserver.features.volumes.commands.sector_size import SetSectorSize
from metaserver.features.volumes.records import Volume, VolumeContent
from metaserver.features.volumes.resize import resize
from metaserver.service.acting_key import acting_key, default_pool, visible_ids
from metaserver.service.clocks import Clocks
from metaserver.service.metaserver import error_of
from metaserver.service.passes import in_slices

_LIST_DEFAULT = 1000
_LIST_MAX = 10_000


def create_volume_command(
    state: MetaState,
    request: pb.CreateVolumeRequest | share_pb2.CreateShareRequest,
    request_id: bytes,
) -> CreateVolume:
    return CreateVolume(
        request_id=request_id,
        at_ms=clock.now_ms(),
        name=request.name,
        pool_name=request.pool_name or default_pool(state, request.name),
        size_bytes=request.size_bytes,
        stripe_unit_bytes=request.stripe_unit_bytes or CHUNK_BYTES,
        stripe_count=request.stripe_count or 1,
        labels=tuple(sorted(request.labels.items())),
        content=VolumeContent.NEW,
        region_chunks=REGION_CHUNKS,
    )


@dataclass
class VolumeCalls(Calls):
    _check_unmounted: Callable[[str, int, str], Awaitable[None]]  # Shares.check_unmounted
    _clocks: Clocks

    @rpc(to(*PROVISIONERS, when=safe_remotes), NEW_VOLUME)
    async def CreateVolume(self, request: pb.CreateVolumeRequest, _: Any) -> pb.Volume:
        check_first_labels(request.name, request.labels, encrypted=request.encrypted)
        command = create_volume_command(self._state, request, request_id_of(request.header))
        sector_bytes = parse_device_sector(request.sector_bytes or SECTOR_BYTES)
        size_bytes = asked_size(self._state, request, sector_bytes)
        command = replace(command, size_bytes=size_bytes, sector_bytes=sector_bytes)
        if request.schedules:
            command = replace(command, schedules=self._schedules_of(request.schedules))
        return await self._change_volume(command)

    @rpc(to(*VIEWERS, Role.WORKER) | to(*MOUNTERS, Role.GATEWAY, when=assigned), VOLUME)
    async def GetVolume(self, request: pb.GetVolumeRequest, _: Any) -> pb.Volume:
        return self._volume_message(await self._volume_of(request))

    @rpc(VIEWERS | to(Role.NODE, when=not_of_other_nodes))
    async def ListVolumes(self, request: pb.ListVolumesRequest, _: Any) -> pb.ListVolumesResponse:
        limit = min(request.limit or _LIST_DEFAULT, _LIST_MAX)
        volumes = await self._list_volumes(request, limit)
        state, key, answer = self._state, acting_key.get(), pb.ListVolumesResponse()
        async for volume in in_slices(volumes):
            message = volume_message(state, volume)
            # A fenced node needs the ids of other volumes, to recognize its stale NVMe connections.
            is_hidden = key and key.role is Role.NODE and not is_assigned(state, key, volume)
            if key is None or reaches(state, key, volume):
                answer.volumes.append(
                    pb.Volume(id=message.id, uuid=message.uuid) if is_hidden else message
                )
        if len(volumes) == limit:
            answer.next_after_volume_id = volumes[-1].volume_id
        return answer

    async def _list_volumes(self, request: pb.ListVolumesRequest, limit: int) -> Sequence[Volume]:
        """In order of id."""
        if len(request.volume_ids) > _LIST_MAX:
            raise InvalidError(f"A request names at most {_LIST_MAX} volumes.", "Ask in parts.")
        state = await self._replicator.read_barrier()
        if request.node_id:
            ids = state.snapshots.find(By.ATTACHED_TO, request.node_id)
        else:
            ids = visible_ids(state)
        if request.volume_ids:
            ids = common_ids(ids, sorted(set(request.volume_ids)))
        return [state.volumes[i] for i in ids_after(ids, request.after_volume_id, limit)]

    @rpc(PROVISIONERS | to(*MOUNTERS, when=check_writer), VOLUME)
    async def ResizeVolume(self, request: pb.ResizeVolumeRequest, context: Any) -> pb.Volume:
        check_reference(request.name, request.volume_id)
        request_id = request_id_of(request.header)
        command = ResizeVolume(request_id, request.name, request.volume_id, request.size_bytes)
        if is_exact_size(request.exact_size_bytes):
            volume = await self._volume_of(request)
            if not older_holder(volume):
                size_bytes = asked_size(self._state, request, volume.sector_bytes)
                command = replace(command, size_bytes=size_bytes)
        return self._volume_message(await resize(self._meta, command, seconds_left(context)))

    @rpc(PROVISIONERS, VOLUME)
    async def SetVolumeQos(self, request: SetVolumeQosRequest, _: Any) -> pb.Volume:
        request_id = request_id_of(request.header)
        check_reference(request.name, request.volume_id)
        changes = {field.name: value for field, value in request.limits.ListFields()}
        check_limits(changes)
        return await self._change_volume(
            SetVolumeQos(
                request_id, request.name, request.volume_id, QosLimits(**changes), tuple(changes)
            )
        )

    @rpc(PROVISIONERS, RENAMED)
    async def RenameVolume(self, request: pb.RenameVolumeRequest, _: Any) -> pb.Volume:
        request_id = request_id_of(request.header)
        check_reference(request.name, request.volume_id)
        remedy = "Unmount it there first, because its path changes with its name."
        await self._check_unmounted(request.name, request.volume_id, remedy)
        return await self._change_volume(
            RenameVolume(request_id, request.name, request.volume_id, request.new_name)
        )

    @rpc(PROVISIONERS, VOLUME)
    async def AcknowledgeLoss(self, request: pb.AcknowledgeLossRequest, _: Any) -> pb.Volume:
        request_id, volume = request_id_of(request.header), await self._volume_of(request)
        if has_loss_marks(self._state):
            return await self._change_volume(
                AcknowledgeLoss(request_id, request.name, request.volume_id, request.lost_at_ms)
            )
        if not volume.loss_mark:
            return self._volume_message(volume)
        try:
            check_seen(volume, request.lost_at_ms)
        except RefusedError as refused:
            raise error_of(refused.refusal) from None
        return await self._change_volume(
            LabelVolume(request_id, "", volume.volume_id, remove=(LOSS_LABEL,))
        )

    @rpc(PROVISIONERS, VOLUME)
    async def SetSectorSize(self, request: pb.SetSectorSizeRequest, _: Any) -> pb.Volume:
        request_id = request_id_of(request.header)
        volume = await self._volume_of(request)
        if parse_device_sector(request.sector_bytes or SECTOR_BYTES) == volume.sector_bytes:
            return self._volume_message(volume)
        sector_bytes = request.sector_bytes or SECTOR_BYTES
        return await self._change_volume(
            SetSectorSize(request_id, request.name, request.volume_id, sector_bytes)
        )

    @rpc(PROVISIONERS, VOLUME)
    async def LabelVolume(self, request: pb.LabelVolumeRequest, _: Any) -> pb.Volume:
        request_id = request_id_of(request.header)
        check_reference(request.name, request.volume_id)
        put, remove = tuple(sorted(request.labels.items())), tuple(request.remove)
        check_keys(request.labels)
        if both := request.labels.keys() & remove:
            raise InvalidError(f"The label {min(both)!r:.80} is both set and removed.", "Do one.")
        return await self._change_volume(
            LabelVolume(request_id, request.name, request.volume_id, put, remove)
        )

    @rpc(PROVISIONERS, VOLUME)
    async def DeleteVolume(
        self, request: pb.DeleteVolumeRequest, _: Any
    ) -> pb.DeleteVolumeResponse:
        check_reference(request.name, request.volume_id)
        if not request.force:
            remedy = "Unmount it there first; --force deletes it all the same."
            await self._check_unmounted(request.name, request.volume_id, remedy)
        has_trash = any(p.settings.trash_seconds for p in self._state.pools.values())
        result = await self._meta.change(
            DeleteVolume(
                request_id=request_id_of(request.header),
                name=request.name,
                volume_id=request.volume_id,
                force=request.force,
                trash_at_ms=self._clocks.latest_ms() if has_trash and not request.skip_trash else 0,
            )
        )
        return pb.DeleteVolumeResponse(
            volume_id=result.volume_id, trash_expires_at_ms=result.trash_expires_at_ms
        )

    @rpc(VIEWERS, VOLUME)
    async def GetVolumeUsage(self, request: pb.GetVolumeUsageRequest, _: Any) -> pb.VolumeUsage:
        volume = await self._volume_of(request)
        space = await self._volume_space(volume)
        return pb.VolumeUsage(
            volume_id=volume.volume_id,
            size_bytes=volume.size_bytes,
            allocated_bytes=sum(size or 0 for size in space.values()),
            stores=[
                pb.StoreSpace(store_id=store, allocated_bytes=size or 0, unreachable=size is None)
                for store, size in space.items()
            ],
        )

    async def _volume_space(self, volume: Volume) -> dict[bytes, int | None]:
        """Bytes allocated for it by store; None where the chunkserver does not answer."""
        state = self._state
        stores = sorted({s for c in reached_copysets(state, volume) for s in state.members_of(c)})

        async def ask(store_id: bytes) -> int | None:
            address = state.chunkservers[store_id].admin_address
            try:
                return await self._meta.gateway.volume_bytes(address, store_id, volume.data_id)
            except UnreachableError:
                return None

        answers = await asyncio.gather(*(ask(store_id) for store_id in stores))
        return dict(zip(stores, answers, strict=True))
