"""The leader's duty that takes each move between pools through its steps (R27).

It chooses what the worker copies, and carries out the switch without that worker's help. Invariant:
no volume stays frozen for longer than PAUSE_SECONDS_MAX, or through a change of leader, unless it
has switched. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.supervisor import wait_for
from curve_py.errors import (
    ConflictError,
    CurveError,
    NoSpaceError,
    NotLeaderError,
    UnavailableError,
)
from curve_py.rules.pool_settings import ACCEPT_RISK
from metaserver.domain import pool_moves
from metaserver.domain.layer_ports import LayerItem, LayerStep
from metaserver.domain.pool_moves import move_of
from metaserver.domain.reach import reached_copysets
from metaserver.domain.results import RefusedError
from metaserver.domain.state import Changes, MetaState
from metaserver.features.attachments.records import AttachMode
from metaserver.features.pool_moves import commands
from metaserver.features.pool_moves.obstacles import check_switchable
from metaserver.features.pool_moves.pacing import PAUSE_SECONDS_MAX, Pacing, Round
from metaserver.features.pool_moves.protection import Comparison
from metaserver.features.snapshots.commands.snapshots import BeginSnapshots, NewSnapshot
from metaserver.features.snapshots.layer_orders import TRIES, LayerOrders, by_copyset
from metaserver.features.snapshots.taking import VolumeSnapshots
from metaserver.features.transfers.records import PoolMoveStep, Transfer
from metaserver.features.transfers.room import LOAD_FILL_PERCENT_MAX, fill_of
from metaserver.features.volumes.deletions import retire
from metaserver.features.volumes.records import Volume, facts_of, freeing
from metaserver.service.metaserver import Metaserver, error_of
from metaserver.service.passes import for_each

_log = logging.getLogger(__name__)

_LOOK_SECONDS = 0.2
_SURVEY_SECONDS = 1.0
_SNAPSHOT_SECONDS = 30.0
_WORKER_SECONDS = 3.0  # after which a worker that asks for nothing counts as absent
_QUIET_SECONDS = 3.0  # a shorter wait is not shown
_HEALTH = "See: curve health"


@dataclass(slots=True)
class OpenRound:
    """A round copies the snapshots that wait at its start, and then one more: a user's if one comes
    meanwhile, and otherwise a hidden one.
    """

    serial: int  # of the newest snapshot at its start
    copied_bytes: int  # by the move until then
    began_at: float
    reported_at: float  # by the worker
    busy_seconds: dict[int, float] = field(default_factory=dict)  # of the worker, by snapshot

    def note(self, snapshot_id: int, busy_seconds: float) -> None:
        self.reported_at, self.busy_seconds[snapshot_id] = clock.monotonic(), busy_seconds


@dataclass(slots=True)
class Run:
    """What the leader knows of a move beyond its record."""

    asked_at: float = -math.inf  # by the worker
    load: float = 0.0  # the volume's mean requests in flight
    pacing: Pacing = field(default_factory=Pacing)
    round: OpenRound | None = None
    thaw_at: float = 0.0
    surveyed_at: float = -math.inf
    obstacle: CurveError | None = None
    held_up_since: float = math.inf
    was_held_up: bool = False  # ever, since the copy of a user's snapshot clears `obstacle`
    accepted_risks: tuple[str, ...] = ()  # that the log cannot hold before version 14
    has_cut_empty: bool = False  # every copyset has the target's empty snapshot

    def hold_up(self, obstacle: CurveError) -> None:
        self.was_held_up = True
        self.obstacle, self.held_up_since = obstacle, min(self.held_up_since, clock.monotonic())

    def go_on(self) -> None:
        self.obstacle, self.held_up_since = None, math.inf

    def awaits_empty_cut(self, transfer: Transfer) -> bool:
        return bool(move_of(transfer).empty_id) and not self.has_cut_empty

    @property
    def has_worker(self) -> bool:
        return clock.monotonic() < self.asked_at + _WORKER_SECONDS

    @property
    def waits_for(self) -> CurveError | None:
        return self.obstacle if clock.monotonic() > self.held_up_since + _QUIET_SECONDS else None


class PoolMoves:
    """One per process; `run` is a duty of the leader."""

    def __init__(
        self,
        metaserver: Metaserver,
        orders: LayerOrders,
        snapshots: VolumeSnapshots,
        load_of: Callable[[int], Awaitable[float]],
    ) -> None:
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._orders = orders
        self._snapshots = snapshots
        self._load_of = load_of
        self._runs: dict[int, Run] = {}

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    def run_of(self, transfer: Transfer) -> Run:
        return self._runs.setdefault(transfer.transfer_id, Run())

    def check_source_has_room(self, volume: Volume) -> None:
        """Behind a snapshot, each overwrite needs new space. Raises NoSpaceError."""
        if all(each.mode is AttachMode.READ_ONLY for each in volume.attachments):
            return
        if self._is_nearly_full(volume):
            raise NoSpaceError(
                f"Pool '{self._state.pools[volume.pool_id].name}' is nearly full, and writes to "
                f"'{volume.name}' need more space there while it moves.",
                "Free space in that pool, or move the volume while it is detached.",
            )

    def _check_target_has_room(self, transfer: Transfer) -> None:
        """A volume that can be written must not switch to a pool in which it cannot."""
        if self._is_nearly_full(self._state.volumes[move_of(transfer).target_id]):
            raise NoSpaceError(
                f"A store of pool {move_of(transfer).pool_name} is nearly full, so "
                f"'{transfer.name}' stays where it has room.",
                command_text(
                    "Free space there, or add chunkservers. Or give the move up: curve task "
                    "cancel {}",
                    transfer.transfer_id,
                ),
            )

    def _is_nearly_full(self, volume: Volume) -> bool:
        fill = fill_of(self._state, self._meta.health, volume.pool_id)
        return fill.is_full or 100 * fill.fraction >= LOAD_FILL_PERCENT_MAX

    async def run(self) -> None:
        def wanted() -> list[int]:
            ids = [each.transfer_id for each in self._state.transfers.moves.values()]
            self._runs = {i: self._runs[i] for i in ids if i in self._runs}
            return ids

        self._runs.clear()
        await for_each(self._replicator.watches, wanted, self._drive, commands.POOL_MOVES_MAX)

    async def _drive(self, transfer_id: int) -> bool:
        if (transfer := self._state.transfers.open.get(transfer_id)) is None:
            return False
        run = self.run_of(transfer)
        with self._replicator.watches.volume(transfer.volume_id) as changed:
            while transfer := self._state.transfers.open.get(transfer_id):
                changed.clear()
                try:
                    await self._step(transfer, run)
                except NotLeaderError:
                    raise
                except CurveError as error:
                    run.hold_up(error)
                    run.round = None
                    run.pacing.start_over()
                    await asyncio.sleep(_LOOK_SECONDS)
                await wait_for(changed, _LOOK_SECONDS)
        return True

    async def _step(self, transfer: Transfer, run: Run) -> None:
        """Raises CurveError for what the move waits for."""
        move = move_of(transfer)
        if move.step is PoolMoveStep.SWITCHED:
            await self._finish(transfer, run)
        elif move.step is PoolMoveStep.FROZEN:
            await self._switch_or_thaw(transfer, run)
        elif await self._survey(transfer, run) and transfer.is_active:
            self._count_rounds(transfer, run)
            if run.pacing.bandwidth != move.write_bandwidth:
                limit = commands.LimitMovingVolume(transfer.transfer_id, run.pacing.bandwidth)
                await self._meta.change(limit)
            elif run.has_worker and run.awaits_empty_cut(transfer):
                await self._cut_empty(transfer, run)
            elif not await self._copy_snapshots(transfer, run):
                await self._catch_up(transfer, run)

    # --- Copying --------------------------------------------------------------------------------

    async def _survey(self, transfer: Transfer, run: Run) -> bool:
        """Looks at the old pool and at the volume's use. Returns whether nothing has changed."""
        now = clock.monotonic()
        has_begun = run.has_worker or transfer.snapshot_id or move_of(transfer).copied_id
        if now < run.surveyed_at + _SURVEY_SECONDS or not has_begun:
            return True
        run.surveyed_at = now
        if run.round and run.pacing.is_overdue(now - run.round.reported_at):
            run.pacing.bandwidth = 0
        volume = self._state.volumes[transfer.volume_id]
        try:
            self.check_source_has_room(volume)
        except NoSpaceError as error:
            await self._abandon(transfer, error)
            return False
        if run.pacing.bandwidth:  # the worker does not give way now
            return True
        run.load = await self._load_of(volume.volume_id) if volume.attachments else 0.0
        return self._state.transfers.open.get(transfer.transfer_id) is transfer

    async def _abandon(self, transfer: Transfer, why: CurveError) -> None:
        at_ms, transfer_id = clock.now_ms(), transfer.transfer_id
        await self._meta.change(
            commands.AbandonPoolMove(at_ms, transfer_id, why.message, why.remedy)
        )

    def _count_rounds(self, transfer: Transfer, run: Run) -> None:
        """Users' snapshots count too, because a schedule may leave no gap for a hidden one."""
        state, move, now = self._state, move_of(transfer), clock.monotonic()
        last = state.volumes.get(move.copied_id)
        if (ended := run.round) and last and facts_of(last).serial > ended.serial:
            size_bytes, seconds = move.copied_bytes - ended.copied_bytes, now - ended.began_at
            run.round = None
            run.pacing.has_clients = bool(state.volumes[transfer.volume_id].attachments)
            run.pacing.note(Round(size_bytes, seconds, sum(ended.busy_seconds.values()), now))
            about = {"volume": transfer.name, "bytes": size_bytes, "limit": run.pacing.bandwidth}
            _log.info("a move's round ended", extra=about | {"ms": round(1000 * seconds)})
        if transfer.snapshot_id and not run.round and now >= run.pacing.rests_until:
            run.round = self._new_round(transfer)

    def _new_round(self, transfer: Transfer) -> OpenRound:
        state, move, now = self._state, move_of(transfer), clock.monotonic()
        used = filter(None, map(state.volumes.get, (transfer.snapshot_id, move.copied_id)))
        known = (*used, *pool_moves.snapshots_of(state, transfer.volume_id)[-1:])
        serial = max((facts_of(each).serial for each in known), default=0)
        return OpenRound(serial, move.copied_bytes, now, now)

    async def _copy_snapshots(self, transfer: Transfer, run: Run) -> bool:
        """Returns whether the worker has a snapshot to copy."""
        state, transfer_id = self._state, transfer.transfer_id
        if (branch := state.volumes[move_of(transfer).target_id].branch) and branch.lost:
            cause = "A copyset of the new pool has lost a snapshot of the copy."
            await self._abandon(transfer, UnavailableError(cause, "Repeat the move."))
        elif not transfer.snapshot_id:
            if pool_moves.next_to_copy(state, transfer) is None:
                return False
            await self._meta.change(commands.AdvancePoolMove(transfer_id))
        elif twin := state.volumes.get(pool_moves.twin_id(move_of(transfer), transfer.snapshot_id)):
            await self._cut(twin)
            await self._meta.change(commands.AdvancePoolMove(transfer_id, transfer.snapshot_id))
        run.go_on()
        return True

    async def _cut_empty(self, transfer: Transfer, run: Run) -> None:
        """A new leader repeats the cut, which changes nothing in a copyset that has it."""
        await self._cut(self._state.volumes[move_of(transfer).empty_id])
        run.has_cut_empty = True
        run.go_on()
        self._replicator.watches.notify(Changes(volumes={transfer.volume_id}))

    async def _cut(self, twin: Volume) -> None:
        facts = facts_of(twin)
        items = by_copyset(
            LayerItem(copyset.copyset_id, facts.volume_id, twin.volume_id, facts.serial)
            for copyset in reached_copysets(self._state, twin)
        )
        answers = await self._orders.send_until_answered(LayerStep.CUT, items)
        if items.keys() - answers.applied:
            raise UnavailableError("A copyset of the new pool does not answer.", _HEALTH)

    async def _catch_up(self, transfer: Transfer, run: Run) -> None:
        """Begins the next round, or freezes the volume if the last one was short."""
        move, now = move_of(transfer), clock.monotonic()
        if not run.has_worker:
            run.round = None
            run.pacing.start_over()
            return
        if now < run.pacing.rests_until:
            raise UnavailableError(
                f"The last changes of '{transfer.name}' could not be copied within a pause of "
                f"{PAUSE_SECONDS_MAX:g} s. The move tries again later.",
                f"Check both pools. {_HEALTH}",
            )
        last = self._state.volumes.get(move.copied_id)
        if run.was_held_up or (last and last.hidden):  # a move that must wait copies no rounds
            self._check_ready(transfer)
        if run.pacing.is_short(now):
            await self._freeze(transfer, run)
            return
        begun, run.round = run.round or self._new_round(transfer), None
        await self._take_snapshot(transfer, _SNAPSHOT_SECONDS)
        run.round = begun
        run.go_on()

    async def _take_snapshot(self, transfer: Transfer, seconds: float) -> None:
        wanted = BeginSnapshots(0, 0, (NewSnapshot("", transfer.volume_id, ""),), hidden=True)
        await self._snapshots.take(b"", wanted, seconds, syncs=False)

    # --- Switching ------------------------------------------------------------------------------

    def accepted_risks(self, transfer: Transfer) -> tuple[str, ...]:
        return move_of(transfer).accepted_risks or self.run_of(transfer).accepted_risks

    def _check_destination(self, transfer: Transfer) -> None:
        """Raises CurveError."""
        state = self._state
        if transfer.transfer_id not in state.transfers.open:
            raise ConflictError(f"Task {transfer.transfer_id} has ended.")
        pool = state.pools[state.volumes[move_of(transfer).target_id].pool_id]
        comparison = Comparison(state, state.volumes[transfer.volume_id], pool)
        try:
            comparison.check(self.accepted_risks(transfer))
            check_switchable(state, transfer)
        except RefusedError as refused:
            raise error_of(refused.refusal) from None
        except ConflictError as error:
            again = command_text(
                "To accept that, run `curve volume move {} --pool {} --accept-risk`.",
                transfer.name,
                pool.name,
            )
            raise ConflictError(error.message, error.remedy.replace(ACCEPT_RISK, again)) from None
        self._check_target_has_room(transfer)

    def _check_ready(self, transfer: Transfer) -> tuple[int, ...]:
        """Returns the attachments, whose clients have all confirmed the move. Raises CurveError."""
        self._check_destination(transfer)
        volume = self._state.volumes[transfer.volume_id]
        for each in volume.attachments:
            if not self._meta.map_watches.has_confirmed(each.attachment_id, transfer.transfer_id):
                raise UnavailableError(
                    f"{each.holder} has '{volume.name}' attached, and has not confirmed the move. "
                    "It has stopped, is older than version 0.6.0, or has a key of one pool.",
                    f"Restart or upgrade it. Or: {freeing(self._state.nodes, volume, each)}.",
                )
        return tuple(each.attachment_id for each in volume.attachments)

    async def _freeze(self, transfer: Transfer, run: Run) -> None:
        """The last round has shown that the old pool's copysets answer. The command freezes
        nothing if the volume has an attachment that `_check_ready` has not returned.
        """
        state = self._state
        target = state.volumes[move_of(transfer).target_id]
        reached = {each.copyset_id for each in reached_copysets(state, target)}
        if reached - (await self._orders.find_leaders(reached, TRIES)).keys():
            raise UnavailableError("A copyset of the new pool has no leader.", _HEALTH)
        confirmed = self._check_ready(transfer)
        if run.pacing.is_short(clock.monotonic()):
            run.thaw_at = clock.monotonic() + PAUSE_SECONDS_MAX
            await self._meta.change(commands.FreezeVolume(transfer.transfer_id, confirmed))

    async def _switch_or_thaw(self, transfer: Transfer, run: Run) -> None:
        seconds = run.thaw_at - clock.monotonic()
        try:
            if seconds > 0:
                async with asyncio.timeout(seconds):
                    await self._copy_last(transfer, run, seconds)
                return
        except (CurveError, TimeoutError) as error:
            _log.info("a volume cannot switch now", extra={"error": str(error)})
        run.thaw_at = 0.0
        run.pacing.rest(clock.monotonic())
        await self._meta.change(commands.ThawVolume(transfer.transfer_id))

    async def _copy_last(self, transfer: Transfer, run: Run, seconds: float) -> None:
        state = self._state
        if await self._copy_snapshots(transfer, run):
            return
        if not pool_moves.is_frozen(state, state.volumes[transfer.volume_id]):
            return
        if commands.is_copied_whole(state, transfer):
            self._check_destination(transfer)
            await self._meta.change(commands.SwitchPool(transfer.transfer_id))
        else:
            await self._take_snapshot(transfer, seconds)

    async def _finish(self, transfer: Transfer, run: Run) -> None:
        """It does not queue behind the pool's other deletions, because the clients wait."""
        meta, deletion = self._meta, self._state.deletions.get(move_of(transfer).left_id)
        if deletion and await retire(self._replicator, meta.gateway, meta.health, deletion):
            raise UnavailableError(
                f"I/O on '{transfer.name}' waits until a copyset of its old pool has a leader.",
                _HEALTH,
            )
        await meta.change(commands.FinishPoolMove(clock.now_ms(), transfer.transfer_id))
        if run.thaw_at:
            pause_ms = round(1000 * (clock.monotonic() - run.thaw_at + PAUSE_SECONDS_MAX))
            _log.info("volume moved", extra={"volume": transfer.name, "pause_ms": pause_ms})
