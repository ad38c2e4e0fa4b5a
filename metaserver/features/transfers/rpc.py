"""The RPCs about tasks, and those of the workers that carry them out."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from curve_py.access.key import Role
from curve_py.backup.blocks import WINDOW_BYTES
from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError, CurveError, InvalidError, NotFoundError
from curve_py.proto import transfer_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.adapters.sealing import seal, unseal
from metaserver.api.convert import request_id_of
from metaserver.api.rpc import PROVISIONERS, SERVERS, VIEWERS, Calls, rpc, to
from metaserver.domain import key_scope
from metaserver.domain.command import Command
from metaserver.domain.key_scope import forbid
from metaserver.domain.results import RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.touches import TASK, Touches
from metaserver.features.access.records import KeyRecord
from metaserver.features.transfers.commands import CancelTransfer, RetryTransfer, need_open
from metaserver.features.transfers.convert import (
    assignment_message,
    metadata_schedule_message,
    report_of,
    transfer_message,
    transfer_page,
)
from metaserver.features.transfers.records import Transfer, TransferChanged
from metaserver.features.transfers.workers import Miss, Worker, Workers
from metaserver.service.acting_key import acting_key, is_limited
from metaserver.service.metaserver import error_of

_MISSES_MAX = 1024


def own_import(state: MetaState, key: KeyRecord, request: Any) -> None:
    """`curve volume import FILE` is the worker of that one load."""
    number = request.local_transfer_id
    task = state.transfers.get(number)
    is_own = task and task.is_local and key_scope.transfer_in_scope(state, key, number)
    if not is_own or any(report.transfer_id != number for report in request.reports):
        forbid(key, "act as a worker")


def task_of_volume(state: MetaState, key: KeyRecord, request: Any) -> None:
    task = state.transfers.get(request.transfer_id)
    if task and not task.volume_id:
        forbid(key, "change a backup of the metadata")


@dataclass
class TransferCalls(Calls):
    _workers: Workers

    @rpc(VIEWERS, Touches(ids=("volume_id",), task="transfer_id"))
    async def ListTransfers(self, request: pb.ListTransfersRequest, _: Any) -> pb.TransferList:
        state = await self._replicator.read_barrier()
        if request.transfer_id:
            return pb.TransferList(transfers=[self._transfer_message(request.transfer_id)])
        found, following = await transfer_page(
            state, self._workers, request.page, request.volume_id
        )
        schedule = None if is_limited() else metadata_schedule_message(state)
        return pb.TransferList(transfers=found, metadata_schedule=schedule, next_after_id=following)

    @rpc(to(*PROVISIONERS, when=task_of_volume), TASK)
    async def CancelTransfer(self, request: pb.ChangeTransferRequest, _: Any) -> pb.Transfer:
        request_id = request_id_of(request.header)
        await self._known_transfer(request.transfer_id)
        command = CancelTransfer(request_id, clock.now_ms(), request.transfer_id)
        return await self.change(command)

    @rpc(to(*PROVISIONERS, when=task_of_volume), TASK)
    async def RetryTransfer(self, request: pb.ChangeTransferRequest, _: Any) -> pb.Transfer:
        request_id = request_id_of(request.header)
        transfer = await self._known_transfer(request.transfer_id)
        if (name := transfer.remote.repository) and request.secrets.ByteSize():
            raise InvalidError(
                f"Task {transfer.transfer_id} uses the credentials of repository '{name}'.",
                command_text("Change them with `curve repository update {} --credentials`.", name),
            )
        merged = unseal(self._credential, transfer.remote.secrets)
        if request.secrets.access_key_id:
            merged.session_token = ""
        merged.MergeFrom(request.secrets)
        command = RetryTransfer(request_id, request.transfer_id, seal(self._credential, merged))
        return await self.change(command)

    async def _known_transfer(self, transfer_id: int) -> Transfer:
        state = await self._replicator.read_barrier()
        return state.transfers.get(transfer_id) or need_open(state, transfer_id)

    async def change(self, command: Command[TransferChanged]) -> pb.Transfer:
        result = await self._meta.change(command)
        return self._transfer_message(result.transfer_id)

    def _transfer_message(self, transfer_id: int) -> pb.Transfer:
        transfer = self._state.transfers.get(transfer_id)
        if transfer is None:
            raise NotFoundError(
                f"There is no task with the id {transfer_id}.",
                "See: curve task list",
            )
        return transfer_message(self._state, self._workers, transfer)

    @rpc(PROVISIONERS)
    async def PrepareWorker(self, request: pb.PrepareWorkerRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        await self._workers.prepare()
        return Empty()

    @rpc(to(Role.WORKER) | to(*PROVISIONERS, when=own_import))
    async def WorkerHeartbeat(
        self, request: pb.WorkerHeartbeatRequest, _: Any
    ) -> pb.WorkerHeartbeatResponse:
        if not request.worker:
            raise InvalidError("A worker has a name.")
        # Under another worker's name, a key would get that worker's tasks with their credentials.
        name = f"{request.worker} (key {key.name})" if (key := acting_key.get()) else request.worker
        orders = await self._workers.heartbeat(
            Worker(name, request.backups_max, request.local_transfer_id, request.moves_max),
            [report_of(each) for each in request.reports],
            request.leaving,
        )
        state = self._state
        own_ids = [r.transfer_id for r in request.reports] + [t.transfer_id for t in orders.start]
        return pb.WorkerHeartbeatResponse(
            room_bytes=self._workers.rooms(own_ids),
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
        state, assignments = self._state, []
        failures: list[tuple[Transfer, CurveError]] = []
        for each in transfers:
            try:
                assignments.append(assignment_message(state, self._workers, each, self._credential))
            except ConflictError as error:
                failures.append((each, error))
            except RefusedError as refused:
                failures.append((each, error_of(refused.refusal)))
        for failure in failures:
            await self._workers.fail(*failure)
        return assignments

    @rpc(SERVERS)
    async def ReportMisses(
        self, request: pb.ReportMissesRequest, _: Any
    ) -> pb.ReportMissesResponse:
        misses = [
            Miss(each.base_id, each.chunk, each.offset_bytes, each.size_bytes)
            for each in request.misses[:_MISSES_MAX]
        ]
        return pb.ReportMissesResponse(failed_base_ids=await self._workers.note_misses(misses))
