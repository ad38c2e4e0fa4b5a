"""The calls of curve.v1.MetaService that concern snapshots, clones and schedules.

Each parses its request, calls the service and converts the result. Invariant: no command about
snapshots enters the log before the cluster has agreed to layers, because older metaservers stop at
it. A request that names a snapshot which does not exist is refused without a command. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from curve_py.access.credential import Credential
from curve_py.errors import InvalidError, NotFoundError
from curve_py.features import LAYERS
from curve_py.proto import meta_pb2
from curve_py.proto import snapshot_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.bootstrap import Member, SnapshotParts
from metaserver.domain import snapshot_commands as cmd
from metaserver.domain.entities import RefusedError, Volume
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.domain.volume_snapshots import facts_of, need_snapshot
from metaserver.entrypoints import convert
from metaserver.entrypoints.convert_snapshots import snapshot_message
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.acting_key import is_visible, own_pool
from metaserver.service.metaserver import Metaserver, error_of, now_ms
from metaserver.service.schedule_changes import completed
from metaserver.service.shares import Shares

_LIST_MAX = 1000
_MESSAGES_PER_SLICE = 200
_SPACE_SECONDS = 3.0


class SnapshotServicer(ServicerBase):
    def __init__(
        self,
        metaserver: Metaserver,
        snapshots: SnapshotParts,
        shares: Shares,
        members: Sequence[Member],
        credential: Credential,
    ) -> None:
        ServicerBase.__init__(self, metaserver, members, credential)
        self._snapshots = snapshots
        self._shares = shares

    # --- Snapshots ------------------------------------------------------------------------------

    async def CreateSnapshots(
        self, request: pb.CreateSnapshotsRequest, context: Any
    ) -> pb.SnapshotList:
        request_id = convert.request_id_of(request.header)
        for new in request.snapshots:
            convert.check_reference(new.volume_name, new.volume_id)
        wanted = cmd.BeginSnapshots(
            attempt=0,
            at_ms=0,
            snapshots=tuple(
                cmd.NewSnapshot(new.volume_name, new.volume_id, new.name)
                for new in request.snapshots
            ),
            labels=tuple(sorted(request.labels.items())),
            group=request.group,
        )
        ids = await self._snapshots.taker.take(request_id, wanted, convert.seconds_left(context))
        state = self._replicator.state
        if not all(snapshot_id in state.volumes for snapshot_id in ids):
            raise NotFoundError("The snapshots were taken, but one was deleted since.")
        return pb.SnapshotList(
            snapshots=[snapshot_message(state, state.volumes[i], None) for i in ids]
        )

    async def GetSnapshot(self, request: pb.GetSnapshotRequest, context: Any) -> pb.Snapshot:
        convert.check_header(request.header)
        snapshot = _find(await self._replicator.read_barrier(), request.name, request.snapshot_id)
        return (await self._messages([snapshot], request.with_space, context))[0]

    async def ListSnapshots(
        self, request: pb.ListSnapshotsRequest, context: Any
    ) -> pb.SnapshotList:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        ids = _matching_ids(state, request)
        if own_pool():
            ids = [each for each in ids if is_visible(state, each)]
        first = bisect_right(ids, request.after_id)
        end = first + min(request.limit or _LIST_MAX, _LIST_MAX)
        page, more = [state.volumes[i] for i in ids[first:end]], end < len(ids)
        return pb.SnapshotList(
            snapshots=await self._messages(page, request.with_space, context), more=more
        )

    async def _messages(
        self, snapshots: Sequence[Volume], with_space: bool, context: Any
    ) -> list[pb.Snapshot]:
        freed: dict[int, int] = {}
        if with_space:
            seconds = min(_SPACE_SECONDS, 0.8 * convert.seconds_left(context))
            freed = await self._snapshots.orders.freed_bytes(snapshots, seconds)
        messages = []
        for number, each in enumerate(snapshots, 1):
            state = self._replicator.state
            messages.append(snapshot_message(state, each, freed.get(each.volume_id)))
            if number % _MESSAGES_PER_SLICE == 0:
                await asyncio.sleep(0)
        return messages

    async def DeleteSnapshot(self, request: pb.DeleteSnapshotRequest, _: Any) -> Empty:
        request_id = convert.request_id_of(request.header)
        await self._check_named(request.name, request.snapshot_id)
        await self._meta.change(
            cmd.DeleteSnapshot(request_id, request.name, request.snapshot_id, request.force)
        )
        return Empty()

    async def RollbackVolume(
        self, request: pb.RollbackVolumeRequest, context: Any
    ) -> meta_pb2.Volume:
        request_id = convert.request_id_of(request.header)
        await self._check_named(request.name, request.snapshot_id)
        state = self._replicator.state
        snapshot = state.find_volume(request.name, request.snapshot_id)
        if snapshot and snapshot.snapshot and request_id not in state.remembered:
            volume_id = facts_of(snapshot).volume_id
            await self._shares.check_unmounted("", volume_id, "Unmount it there first.")
        command = cmd.RollbackVolume(request_id, request.name, request.snapshot_id)
        volume = await self._snapshots.clones.roll_back(command, convert.seconds_left(context))
        return convert.volume_message(self._replicator.state, volume)

    async def _check_named(self, name: str, snapshot_id: int) -> None:
        _check_reference(name, snapshot_id)
        if not self._has_layers():
            _find(await self._replicator.read_barrier(), name, snapshot_id)

    def _has_layers(self) -> bool:
        return bool(self._replicator.state.agreement.enabled & LAYERS.bit)

    # --- Clones and schedules -------------------------------------------------------------------

    async def CloneVolume(self, request: pb.CloneVolumeRequest, context: Any) -> meta_pb2.Volume:
        convert.check_reference(request.source_name, request.source_id)
        command = cmd.CloneVolume(
            request_id=convert.request_id_of(request.header),
            at_ms=now_ms(),
            source_name=request.source_name,
            source_id=request.source_id,
            name=request.name,
            size_bytes=request.size_bytes,
            labels=tuple(sorted(request.labels.items())),
            schedules=await self._schedules_of(request.schedules),
            pool_name=request.pool_name,
        )
        if not self._has_layers():  # a mistyped name must not begin the agreement
            await self._meta.get_volume(request.source_name, request.source_id)
        clone = await self._snapshots.clones.clone(command, convert.seconds_left(context))
        return convert.volume_message(self._replicator.state, clone)

    async def FlattenVolume(self, request: pb.FlattenVolumeRequest, _: Any) -> meta_pb2.Volume:
        convert.check_reference(request.name, request.volume_id)
        request_id = convert.request_id_of(request.header)
        if self._has_layers():
            command = cmd.FlattenVolume(request_id, request.name, request.volume_id)
            volume = await self._meta.change(command)
            assert isinstance(volume, Volume)
        else:
            volume = await self._meta.get_volume(request.name, request.volume_id)
        return convert.volume_message(self._replicator.state, volume)

    async def UpdateSchedules(self, request: pb.UpdateSchedulesRequest, _: Any) -> meta_pb2.Volume:
        convert.check_reference(request.name, request.volume_id)
        command = cmd.UpdateSchedules(
            request_id=convert.request_id_of(request.header),
            at_ms=now_ms(),
            name=request.name,
            volume_id=request.volume_id,
            put=await self._schedules_of(request.set),
            remove=tuple(request.remove),
        )
        if not self._has_layers():
            await self._meta.get_volume(request.name, request.volume_id)
            await self._meta.features.require_layers()
        state = await self._replicator.read_barrier()
        known = state.find_volume(request.name, request.volume_id)
        if known and known.schedules and not request.no_backup:
            kept = {each.name: each for each in known.schedules if each.name not in command.remove}
            put = tuple(
                completed(state, kept.get(each.name), each, no_encryption=request.no_encryption)
                for each in command.put
            )
            # By its id, because the name may pass to another volume meanwhile.
            command = replace(command, name="", volume_id=known.volume_id, put=put)
        volume = await self._meta.change(command)
        assert isinstance(volume, Volume)
        return convert.volume_message(self._replicator.state, volume)


def _check_reference(name: str, snapshot_id: int) -> None:
    if not name and not snapshot_id:
        raise InvalidError("The request names no snapshot.")


def _find(state: MetaState, name: str, snapshot_id: int) -> Volume:
    _check_reference(name, snapshot_id)
    try:
        return need_snapshot(state, name, snapshot_id)
    except RefusedError as refused:
        raise error_of(refused.refusal) from None


def _matching_ids(state: MetaState, request: pb.ListSnapshotsRequest) -> list[int]:
    """Sorted."""
    filters: dict[By, int | str] = {
        By.VOLUME_NAME: request.volume_name,
        By.VOLUME_ID: request.volume_id,
        By.SHORT_NAME: request.short_name,
        By.GROUP: request.group,
    }
    found = [state.snapshots.find(by, key) for by, key in filters.items() if key]
    if not found:
        return state.snapshots.listed_ids
    return sorted(i for i in min(found, key=len) if all(i in ids for ids in found))
