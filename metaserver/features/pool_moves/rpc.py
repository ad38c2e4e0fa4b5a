"""The RPCs that begin a move between pools, and that give its worker the next piece of work."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.errors import ConflictError, InvalidError, NotFoundError
from curve_py.proto import meta_pb2
from curve_py.proto import transfer_pb2 as pb
from metaserver.api.convert import check_reference, request_id_of
from metaserver.api.rpc import PROVISIONERS, Calls, rpc, to
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.pool_moves import later_copies, move_of
from metaserver.domain.projects import check_may_use
from metaserver.domain.state import Changes
from metaserver.features.pool_moves.commands import COPIED, MOVED, MoveVolume, ReportCopy
from metaserver.features.pool_moves.duties import PoolMoves
from metaserver.features.pool_moves.protection import Comparison
from metaserver.features.pools.records import Pool
from metaserver.features.transfers.admission import Admission
from metaserver.features.transfers.records import PoolMoveStep, Transfer
from metaserver.features.volumes.records import Volume, facts_of

_POLL_SECONDS = 1.0


@dataclass
class PoolMoveCalls(Calls):
    _moves: PoolMoves
    _admission: Admission

    @rpc(PROVISIONERS, MOVED)
    async def MoveVolume(self, request: pb.MoveVolumeRequest, _: Any) -> meta_pb2.Volume:
        check_reference(request.name, request.volume_id)
        if not request.pool_name:
            raise InvalidError("A move names the new pool.", "See: curve pool list")
        request_id = request_id_of(request.header)
        volume = await self._meta.get_volume(request.name, request.volume_id)
        pool = self._state.pool_of_name(request.pool_name)
        known = self._state.transfers.moves.get(volume.volume_id)
        if pool and pool.pool_id != volume.pool_id:
            check_may_use(self._state, volume.name, pool)
            _check_not_standby(volume, pool)
        risks, effects = self._judge(volume, pool, known, accept_risk=request.accept_risk)
        logged_risks = risks if self._state.log_version >= LOG_0_7 else ()
        admitted: contextlib.AbstractContextManager[None] = contextlib.nullcontext()
        if known is None and pool and volume.is_plain:
            if pool.pool_id == volume.pool_id:
                return self._volume_message(volume)
            self._moves.check_source_has_room(volume)
            admitted = await self._admission.admit_move(volume, pool)
        elif known and known.is_active and move_of(known).pool_name == request.pool_name:
            has_new_consent = not set(logged_risks) <= set(move_of(known).accepted_risks)
            if not has_new_consent:
                return self._answer(volume, risks, effects)
        await self._meta.version.require_stores()  # an old chunkserver would skip the twins' cuts
        at_ms, pool_name = clock.now_ms(), request.pool_name
        command = MoveVolume(
            request_id, at_ms, request.name, request.volume_id, pool_name, logged_risks
        )
        with admitted:
            return self._answer(await self._meta.change(command), risks, effects)

    def _judge(
        self, volume: Volume, pool: Pool | None, known: Transfer | None, *, accept_risk: bool
    ) -> tuple[tuple[str, ...], list[str]]:
        """Returns the accepted risks and the effects of the move. Raises for other risks."""
        if pool is None or pool.pool_id == volume.pool_id or not volume.is_plain:
            return (), []
        if known and move_of(known).pool_name != pool.name:  # which the command refuses
            return (), []
        comparison = Comparison(self._state, volume, pool)
        accepted = self._moves.accepted_risks(known) if known else ()
        if accept_risk:
            accepted = comparison.risks()
        comparison.check(accepted)
        return accepted, comparison.effects()

    def _answer(
        self, volume: Volume, risks: tuple[str, ...], effects: list[str]
    ) -> meta_pb2.Volume:
        if transfer := self._state.transfers.moves.get(volume.volume_id):
            self._moves.run_of(transfer).accepted_risks = risks
        answer = self._volume_message(volume)
        answer.move_effects.extend(effects)
        return answer

    @rpc(to(Role.WORKER), COPIED)
    async def StepMove(self, request: pb.StepMoveRequest, _: Any) -> pb.MoveWork:
        """The barrier keeps a deposed leader from handing out a copy that is finished by now."""
        await self._replicator.read_barrier()
        transfer = self._open_move(request.transfer_id)
        run = self._moves.run_of(transfer)
        if request.snapshot_id and self._has_target(transfer, request):
            run.asked_at = clock.monotonic()
            if run.round:
                run.round.note(request.snapshot_id, request.busy_ms / 1000)
            await self._meta.change(
                ReportCopy(
                    request.transfer_id,
                    request.attachment_id,
                    request.snapshot_id,
                    request.offset_bytes,
                    request.copied_bytes,
                    size_bytes=request.size_bytes if self._state.log_version >= LOG_0_7 else 0,
                )
            )
        with (
            self._replicator.watches.volume(transfer.volume_id) as changed,
            contextlib.suppress(TimeoutError),
        ):
            async with asyncio.timeout(_POLL_SECONDS):
                while (work := self._work(request)) is None:
                    await changed.wait()
                    changed.clear()
                return work
        if error := run.waits_for:
            return pb.MoveWork(error=error.message, error_kind=error.kind, remedy=error.remedy)
        return pb.MoveWork()

    def _open_move(self, transfer_id: int) -> Transfer:
        self._replicator.require_leader()
        transfer = self._state.transfers.open.get(transfer_id)
        if transfer is None or transfer.move is None or not transfer.is_active:
            raise NotFoundError(f"Task {transfer_id} is no running move.")
        return transfer

    def _has_target(self, transfer: Transfer, request: pb.StepMoveRequest) -> bool:
        target = self._state.volumes.get(move_of(transfer).target_id)
        return target is not None and target.attachment(request.attachment_id) is not None

    def _work(self, request: pb.StepMoveRequest) -> pb.MoveWork | None:
        transfer = self._open_move(request.transfer_id)
        volumes, move, run = self._state.volumes, move_of(transfer), self._moves.run_of(transfer)
        if transfer.has_switched:
            return None
        if not self._has_target(transfer, request):
            return pb.MoveWork(target_name=volumes[move.target_id].name)
        had_worker, run.asked_at = run.has_worker, clock.monotonic()
        if not had_worker:
            self._replicator.watches.notify(Changes(volumes={transfer.volume_id}))
        if run.awaits_empty_cut(transfer):
            return None
        snapshot, base = volumes.get(transfer.snapshot_id), volumes.get(move.copied_id)
        if snapshot is None or move.offset_bytes >= snapshot.size_bytes:
            return None
        is_frozen = move.step is PoolMoveStep.FROZEN
        return pb.MoveWork(
            snapshot_name=snapshot.name,
            snapshot_id=snapshot.volume_id,
            base_id=move.copied_id,
            base_size_bytes=base.size_bytes if base else 0,
            offset_bytes=move.offset_bytes,
            copied_bytes=move.copied_bytes,
            load=0.0 if move.write_bandwidth or is_frozen else run.load,
            is_round=facts_of(snapshot).serial > transfer.transfer_id,
            is_last=is_frozen,
            is_flat=self._state.lineage.parent_of(move.target_id) == move.empty_id,
            later=() if snapshot.hidden or is_frozen else self._later(transfer),
        )

    def _later(self, transfer: Transfer) -> Iterator[pb.LaterCopy]:
        """The worker compares the volume from the side of its base, and never attaches it."""
        for each, base in later_copies(self._state, transfer):
            opened, other = (each, base) if each.snapshot else (base, each)
            yield pb.LaterCopy(
                snapshot_name=opened.name,
                snapshot_id=opened.volume_id,
                base_id=other.volume_id,
                base_size_bytes=other.size_bytes,
                is_head=each.snapshot is None,
            )


def _check_not_standby(volume: Volume, pool: Pool) -> None:
    """The command refuses it too, but with a remedy that only a primary can follow, and the log
    keeps that text (R16).
    """
    if volume.mirror and volume.mirror.barred:
        name = volume.mirror.name
        raise ConflictError(
            f"Volume '{volume.name}' cannot move to pool '{pool.name}', because it is a standby "
            f"in mirror '{name}'.",
            command_text("Run `curve mirror follow {} --pool {}` here, ", name, pool.name)
            + command_text("and `curve mirror disable {} --volume {}` ", name, volume.name)
            + command_text("in the primary. Run `curve mirror sync {}` there and then here. ", name)
            + "Then add the volume again. Its new copy goes to that pool, and the old one stays "
            "until you delete it.",
        )
