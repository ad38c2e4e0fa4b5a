"""The calls of curve.v1.MetaService that concern backups, loads and workers.

Each parses its request, calls the service and converts the result. Invariant: no command about
transfers enters the log before the cluster has agreed to the feature `loading`, because older
metaservers stop at it. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import zstandard

from curve_py.access.credential import Credential
from curve_py.errors import ConflictError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.sources.source import WINDOW_BYTES
from curve_py.types import URL_CHARACTERS_MAX
from metaserver.adapters.sealing import seal, unseal
from metaserver.bootstrap import Member
from metaserver.domain import transfer_commands as cmd
from metaserver.domain.commands import LoadVolume
from metaserver.domain.entities import RefusedError, Schedule
from metaserver.domain.snapshot import Capture
from metaserver.domain.transfer_records import Content, Remote, Transfer, TransferChanged
from metaserver.domain.transfers import need_open
from metaserver.entrypoints import convert, convert_transfers
from metaserver.entrypoints.backup_notes_servicer import BackupNotesServicer
from metaserver.entrypoints.servicer_base import ServicerBase
from metaserver.service.acting_key import acting_key
from metaserver.service.audit import record_change
from metaserver.service.backup_notes import BackupNotes
from metaserver.service.clones import Clones
from metaserver.service.event_texts import Text
from metaserver.service.metaserver import Metaserver, error_of, now_ms
from metaserver.service.schedule_changes import completed
from metaserver.service.workers import Miss, Worker, Workers

_MISSES_MAX = 1024
_PIECE_BYTES = 1024**2
_CAPTURE_SECONDS = 120.0
_CAPTURES_MAX = 4


class TransferServicer(BackupNotesServicer):
    def __init__(
        self,
        metaserver: Metaserver,
        workers: Workers,
        backup_notes: BackupNotes,
        clones: Clones,
        members: Sequence[Member],
        credential: Credential,
    ) -> None:
        ServicerBase.__init__(self, metaserver, members, credential)
        self._workers = workers
        self._backup_notes = backup_notes
        self._clones = clones
        self._captures: dict[int, bytes] = {}

    # --- Backups and loads ----------------------------------------------------------------------

    async def CreateBackup(self, request: pb.CreateBackupRequest, _: Any) -> pb.Transfer:
        request_id = convert.request_id_of(request.header)
        convert.check_reference(request.name, request.snapshot_id)
        remote = replace(self._remote_of(request.target), keep=0)
        await self._meta.get_volume(request.name, request.snapshot_id)
        await self._meta.features.require_loading()
        return await self._change_transfer(
            cmd.CreateBackup(
                request_id, now_ms(), request.name, request.snapshot_id, remote, request.full
            )
        )

    async def LoadVolume(
        self, request: meta_pb2.LoadVolumeRequest, context: Any
    ) -> meta_pb2.Volume:
        source = request.source
        if len(source.version) > URL_CHARACTERS_MAX:
            raise InvalidError(f"A source's version has at most {URL_CHARACTERS_MAX} characters.")
        command = LoadVolume(
            convert.request_id_of(request.header),
            replace(
                convert.create_volume_command(request.volume, b""),
                content=convert.any_content_of(request.content),
                schedules=await self._schedules_of(request.volume.schedules),
            ),
            Remote(source.url, seal(self._credential, source.secrets), source.bytes_per_second),
            Content(source.format, source.version, source.size_bytes, source.local),
            request.share,
        )
        with self._backup_notes.starting_restore(source.url, source.version, request.volume.name):
            volume = await self._clones.load(command, convert.seconds_left(context))
        return convert.volume_message(self._replicator.state, volume)

    async def ListTransfers(self, request: pb.ListTransfersRequest, _: Any) -> pb.TransferList:
        convert.check_header(request.header)
        state = await self._replicator.read_barrier()
        if request.transfer_id:
            return pb.TransferList(transfers=[self._transfer_message(request.transfer_id)])
        return pb.TransferList(
            transfers=convert_transfers.transfer_messages(state, self._workers, request.volume_id),
            metadata_schedule=convert_transfers.metadata_schedule_message(state),
        )

    async def CancelTransfer(self, request: pb.ChangeTransferRequest, _: Any) -> pb.Transfer:
        request_id = convert.request_id_of(request.header)
        await self._known_transfer(request.transfer_id)
        command = cmd.CancelTransfer(request_id, now_ms(), request.transfer_id)
        return await self._change_transfer(command)

    async def RetryTransfer(self, request: pb.ChangeTransferRequest, _: Any) -> pb.Transfer:
        request_id = convert.request_id_of(request.header)
        transfer = await self._known_transfer(request.transfer_id)
        merged = unseal(self._credential, transfer.remote.secrets)
        if request.secrets.access_key_id:
            merged.session_token = ""
        merged.MergeFrom(request.secrets)
        command = cmd.RetryTransfer(request_id, request.transfer_id, seal(self._credential, merged))
        return await self._change_transfer(command)

    async def _known_transfer(self, transfer_id: int) -> Transfer:
        state = await self._replicator.read_barrier()
        try:
            return state.transfers.get(transfer_id) or need_open(state, transfer_id)
        except RefusedError as refused:
            raise error_of(refused.refusal) from None

    async def _change_transfer(self, command: cmd.TransferCommand) -> pb.Transfer:
        result = await self._meta.change(command)
        assert isinstance(result, TransferChanged)
        return self._transfer_message(result.transfer_id)

    def _transfer_message(self, transfer_id: int) -> pb.Transfer:
        transfer = self._replicator.state.transfers.get(transfer_id)
        if transfer is None:
            raise NotFoundError(
                f"There is no backup or load with the id {transfer_id}.", "See: curve task list"
            )
        return convert_transfers.transfer_message(self._workers, transfer)

    # --- The metadata ---------------------------------------------------------------------------

    async def ScheduleMetadata(
        self, request: pb.ScheduleMetadataRequest, _: Any
    ) -> pb.MetadataSchedule:
        request_id = convert.request_id_of(request.header)
        schedule = None
        if request.HasField("schedule"):
            remote = self._remote_of(request.schedule.target)
            schedule = Schedule("metadata", request.schedule.every_seconds, 1, backup=remote)
            await self._meta.features.require_loading()
            state = await self._replicator.read_barrier()
            known = state.metadata_schedule
            schedule = completed(state, known, schedule, no_encryption=request.no_encryption)
        if schedule or (await self._replicator.read_barrier()).metadata_schedule:
            await self._meta.change(cmd.ScheduleMetadata(request_id, now_ms(), schedule))
        state = self._replicator.state
        return convert_transfers.metadata_schedule_message(state) or pb.MetadataSchedule()

    async def ReadMetadata(self, request: pb.ReadMetadataRequest, _: Any) -> pb.MetadataPiece:
        convert.check_header(request.header)
        capture_id = request.capture_id or await self._capture()
        data = self._captures.get(capture_id)
        if data is None:
            raise ConflictError("The reading of the metadata was interrupted.", "Try again.")
        end = request.offset_bytes + _PIECE_BYTES
        return pb.MetadataPiece(
            capture_id=capture_id, data=data[request.offset_bytes : end], more=end < len(data)
        )

    async def _capture(self) -> int:
        stream = zstandard.ZstdCompressor(write_checksum=True).compressobj()
        pieces = []
        for piece in Capture(await self._replicator.read_barrier()).slices():
            pieces.append(stream.compress(piece))
            await asyncio.sleep(0)
        await record_change(self._replicator, Text("metadata.read"))
        capture_id = 1 + secrets.randbits(52)
        self._captures[capture_id] = b"".join([*pieces, stream.flush()])
        if len(self._captures) > _CAPTURES_MAX:
            del self._captures[next(iter(self._captures))]
        loop = asyncio.get_running_loop()
        loop.call_later(_CAPTURE_SECONDS, lambda: self._captures.pop(capture_id, None))
        return capture_id

    # --- Workers and chunkservers ---------------------------------------------------------------

    async def PrepareWorker(self, request: pb.PrepareWorkerRequest, _: Any) -> Empty:
        convert.check_header(request.header)
        self._replicator.require_leader()
        await self._workers.prepare()
        return Empty()

    async def WorkerHeartbeat(
        self, request: pb.WorkerHeartbeatRequest, _: Any
    ) -> pb.WorkerHeartbeatResponse:
        convert.check_header(request.header)
        if not request.worker:
            raise InvalidError("A worker has a name.")
        # Under another worker's name, a key would get that worker's tasks with their credentials.
        name = f"{request.worker} (key {key.name})" if (key := acting_key.get()) else request.worker
        orders = await self._workers.heartbeat(
            Worker(name, request.backups_max, request.local_transfer_id),
            [convert_transfers.report_of(each) for each in request.reports],
            request.leaving,
        )
        state = self._replicator.state
        return pb.WorkerHeartbeatResponse(
            start=await self._assignments(orders.start),
            stop_ids=orders.stop_ids,
            cancelled_ids=[i for i in orders.stop_ids if i in state.transfers.ended],
            wanted=[
                pb.WantedRange(transfer_id=i, offset_bytes=offset, size_bytes=WINDOW_BYTES)
                for i, offset in orders.wanted
            ],
        )

    async def _assignments(self, transfers: Sequence[Transfer]) -> list[pb.TransferAssignment]:
        """A transfer whose secrets cannot be unsealed fails instead."""
        state, assignments, failures = self._replicator.state, [], []
        for each in transfers:
            try:
                assignments.append(
                    convert_transfers.assignment_message(
                        state, self._workers, each, self._credential
                    )
                )
            except ConflictError as error:
                failures.append((each, error))
        for failure in failures:
            await self._workers.fail(*failure)
        return assignments

    async def ReportMisses(
        self, request: pb.ReportMissesRequest, _: Any
    ) -> pb.ReportMissesResponse:
        convert.check_header(request.header)
        misses = [
            Miss(each.base_id, each.chunk, each.offset_bytes, each.size_bytes)
            for each in request.misses[:_MISSES_MAX]
        ]
        return pb.ReportMissesResponse(failed_base_ids=await self._workers.note_misses(misses))
