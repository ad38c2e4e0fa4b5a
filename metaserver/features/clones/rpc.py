"""The RPCs about volumes that branch: clones, rollbacks and loads."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, replace
from typing import Any

from curve_py.base import clock
from curve_py.base.types import SECTOR_BYTES, URL_CHARACTERS_MAX
from curve_py.errors import InvalidError
from curve_py.parsing.sizes import is_exact_size, parse_device_sector
from curve_py.proto import meta_pb2
from curve_py.proto import snapshot_pb2 as pb
from metaserver.adapters.sealing import seal
from metaserver.api.conditions import names_repository, safe_remotes
from metaserver.api.convert import any_content_of, check_reference, request_id_of, seconds_left
from metaserver.api.rpc import PROVISIONERS, Calls, rpc, to
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.offers import pool_of_clone
from metaserver.domain.repositories import need_repository, resolved
from metaserver.domain.touches import NEW_VOLUME_INSIDE, SNAPSHOT, VOLUME
from metaserver.domain.volume_sizes import asked_size
from metaserver.features.backups.notes import BackupNotes
from metaserver.features.clones.commands.clones import CLONED, CloneVolume, RollbackVolume
from metaserver.features.clones.commands.loads import LoadVolume
from metaserver.features.clones.duties import Clones
from metaserver.features.shares.duties import Shares
from metaserver.features.snapshots.commands.flattening import FlattenVolume
from metaserver.features.snapshots.rpc import check_named
from metaserver.features.transfers.admission import Admission
from metaserver.features.transfers.records import Content, Remote
from metaserver.features.volumes.commands.labelling import check_first_labels
from metaserver.features.volumes.records import facts_of
from metaserver.features.volumes.rpc import create_volume_command
from metaserver.service.acting_key import acting_key, default_pool


@dataclass
class CloneCalls(Calls):
    _clones: Clones
    _shares: Shares
    _backup_notes: BackupNotes
    _admission: Admission

    @rpc(to(*PROVISIONERS, when=safe_remotes), CLONED)
    async def CloneVolume(self, request: pb.CloneVolumeRequest, context: Any) -> meta_pb2.Volume:
        check_reference(request.source_name, request.source_id)
        check_first_labels(request.name, request.labels)
        command = CloneVolume(
            request_id=request_id_of(request.header),
            at_ms=clock.now_ms(),
            source_name=request.source_name,
            source_id=request.source_id,
            name=request.name,
            size_bytes=request.size_bytes,
            labels=tuple(sorted(request.labels.items())),
            schedules=self._schedules_of(request.schedules),
            pool_name=request.pool_name,
        )
        if is_exact_size(request.exact_size_bytes):
            source = await self._meta.get_volume(request.source_name, request.source_id)
            size_bytes = asked_size(self._state, request, source.sector_bytes)
            command = replace(command, size_bytes=size_bytes)
        with await self._admit_clone(request):
            clone = await self._clones.clone(command, seconds_left(context))
        return self._volume_message(clone)

    async def _admit_clone(
        self, request: pb.CloneVolumeRequest
    ) -> contextlib.AbstractContextManager[None]:
        """Only a clone in another pool is a copy. Raises NoSpaceError."""
        state = self._state
        source = state.find_volume(request.source_name, request.source_id)
        if source is None or state.find_volume(request.name, 0):
            return contextlib.nullcontext()
        pool = state.pool_of_name(request.pool_name or pool_of_clone(state, source, request.name))
        if pool and pool.pool_id != source.pool_id:
            return await self._admission.admit_clone(source, request.name, pool)
        return contextlib.nullcontext()

    @rpc(PROVISIONERS, SNAPSHOT)
    async def RollbackVolume(
        self, request: pb.RollbackVolumeRequest, context: Any
    ) -> meta_pb2.Volume:
        request_id = request_id_of(request.header)
        check_named(request.name, request.snapshot_id)
        state = self._state
        snapshot = state.find_volume(request.name, request.snapshot_id)
        if snapshot and snapshot.snapshot and request_id not in state.remembered:
            volume_id = facts_of(snapshot).volume_id
            await self._shares.check_unmounted("", volume_id, "Unmount it there first.")
        command = RollbackVolume(request_id, request.name, request.snapshot_id)
        volume = await self._clones.roll_back(command, seconds_left(context))
        return self._volume_message(volume)

    @rpc(PROVISIONERS, VOLUME)
    async def FlattenVolume(self, request: pb.FlattenVolumeRequest, _: Any) -> meta_pb2.Volume:
        check_reference(request.name, request.volume_id)
        request_id = request_id_of(request.header)
        state = await self._replicator.read_barrier()
        at_ms = clock.now_ms() if state.log_version >= LOG_0_7 else 0
        command = FlattenVolume(request_id, request.name, request.volume_id, at_ms)
        clone = state.find_volume(request.name, request.volume_id)
        if clone is None or not clone.source_id or request_id in state.remembered:
            return await self._change_volume(command)
        if clone.flattening:
            self._admission.check_flattening(clone.volume_id)
            return self._volume_message(clone)
        with await self._admission.admit_flattening(clone):
            return await self._change_volume(command)

    @rpc(to(*PROVISIONERS, when=safe_remotes), NEW_VOLUME_INSIDE)
    async def LoadVolume(
        self, request: meta_pb2.LoadVolumeRequest, context: Any
    ) -> meta_pb2.Volume:
        source = request.source
        if len(source.version) > URL_CHARACTERS_MAX:
            raise InvalidError(f"A source's version has at most {URL_CHARACTERS_MAX} characters.")
        state, wanted = self._state, request.volume
        check_first_labels(wanted.name, wanted.labels, encrypted=True)  # as its source may be
        pool = state.pool_of_name(wanted.pool_name or default_pool(state, wanted.name))
        asked_bytes = wanted.sector_bytes or source.sector_bytes or SECTOR_BYTES
        remote = Remote(source.url, seal(self._credential, source.secrets), source.bytes_per_second)
        if names_repository(source):
            state = await self._replicator.read_barrier()
            named = need_repository(state, source.url, acting_key.get())
            remote = replace(remote, repository=named.name)
        command = LoadVolume(
            request_id_of(request.header),
            replace(
                create_volume_command(self._state, request.volume, b""),
                size_bytes=asked_size(state, wanted, asked_bytes),
                content=any_content_of(request.content),
                sector_bytes=parse_device_sector(asked_bytes),
                schedules=self._schedules_of(request.volume.schedules),
            ),
            remote,
            Content(source.format, source.version, source.size_bytes, source.local),
            request.share,
            request.data_bytes if state.log_version >= LOG_0_7 else 0,
        )
        url = resolved(state, remote).url
        with contextlib.ExitStack() as stack:
            if pool and not self._state.find_volume(wanted.name, 0):
                admitted = await self._admission.admit_load(wanted.name, pool, request.data_bytes)
                stack.enter_context(admitted)
            stack.enter_context(
                self._backup_notes.starting_restore(url, source.version, wanted.name)
            )
            volume = await self._clones.load(command, seconds_left(context))
        return self._volume_message(volume)
