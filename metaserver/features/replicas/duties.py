"""The leader's duties about where replicas are: the scheduler's passes, and what they decided.

Owns: starting, carrying out and ending moves, preferred leaders, leftovers, limits. Every order is
idempotent and every step is a command (docs/formats/metaserver-log.md), so that a new leader goes
on where an old one stopped.
Invariants: R1: the target joins without a vote before it is added; a source is removed only while
as many voters remain as the copyset has replicas after the move; a target is in the table of
clients before it is promoted. R21 and R26 are asked again just before each order that they govern.
Thread: the asyncio loop; passes run in a worker thread on shallow copies.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import secrets
import sys
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field, replace

from curve_py.base import clock
from metaserver.domain import ties
from metaserver.domain.health_view import HealthView, StoreState
from metaserver.domain.ports import (
    ChangeOutcome,
    ChunkserverGateway,
    Genesis,
    MemberChange,
    UnreachableError,
)
from metaserver.domain.results import Done
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.records import Chunkserver
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.assess import (
    Leftover,
    assess,
    find_leftovers,
    find_lost,
    find_strays,
    is_same,
)
from metaserver.features.replicas.commands import (
    AdvanceMove,
    AllowPromotion,
    CancelMove,
    ConfirmPreferred,
    EndMove,
)
from metaserver.features.replicas.departure import lost_members, may_vote, who_goes
from metaserver.features.replicas.doubts import Doubts
from metaserver.features.replicas.fill_watch import FillWatch
from metaserver.features.replicas.journal import Journal
from metaserver.features.replicas.records import Move, MoveReason, MoveStep
from metaserver.features.replicas.scheduler.decisions import Limits, Plan, command_of
from metaserver.features.replicas.scheduler.locality import NO_DEMAND, Demand
from metaserver.features.replicas.scheduler.planning import plan
from metaserver.features.replicas.tie_breaks import TieBreaks
from metaserver.service.health import Health, Heard
from metaserver.service.losses import Evidence
from metaserver.service.passes import Pace, for_each, on_change, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

_PASS_SECONDS = 1.0
_PASS_SHARE = 20  # a pass may take one part in so many of the time, as far as the next allows:
_REST_SECONDS_MAX = 10.0  # meanwhile no failed chunkserver is replaced
# A pass that would see what the last one saw, and that decided nothing, is left out for so long.
_STILL_SECONDS = 120.0
_POLL_SECONDS = 0.3
_POLL_SECONDS_MAX = 5.0  # of a chunkserver that does not answer
_AWAITING_SECONDS = 1.0  # between two looks at a demoted replica that is away
_LAG_ENTRIES_MAX = 4096  # of a learner that counts as keeping up
_RETURNING = (MoveStep.DEMOTE, MoveStep.FILL)
_RETURN_STEPS_AT_ONCE = 16  # for each returning store
_PREFERENCES_AT_ONCE = 8
_REMOVALS_AT_ONCE = 16


@dataclass(frozen=True, slots=True)
class _Pass:
    """The last one: what it saw, and whether another could only come to the same."""

    tables: Tables
    heard: Heard
    demand: Demand
    found_nothing: bool


def shortest_rest(took: float, *, waiting: bool) -> float:
    """Seconds after a pass that took so many; `waiting`: some moves could not start yet."""
    least = _POLL_SECONDS if waiting else _PASS_SECONDS
    return max(least, min(_PASS_SHARE * took, _REST_SECONDS_MAX))


@dataclass(frozen=True, slots=True)
class RecoverySettings:
    limits: Limits = field(default_factory=Limits)
    sync_bytes_per_second: int = 0  # taken in by each chunkserver; 0: no limit


class Recovery:
    """One per process; `all` returns duties of the leader."""

    def __init__(
        self,
        replicator: Replicator,
        gateway: ChunkserverGateway,
        health: Health,
        settings: RecoverySettings,
        demand: Callable[[], Demand] = lambda: NO_DEMAND,
    ) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._settings = settings
        self._demand = demand
        self._leftovers: list[Leftover] = []
        # Store and copyset, where the store is a member by the table and has no replica, or is a
        # learner by its leader alone; and since which heartbeat.
        self._astray: list[tuple[bytes, int]] = []
        self._seen_astray: dict[tuple[bytes, int], float] = {}
        self._found = asyncio.Event()  # some of either
        self._last: _Pass | None = None
        self._fills = FillWatch()
        self._listening_since = -1.0
        self._hand_overs: dict[int, int] = {}  # tries of a move that runs, by copyset
        # By copyset whose leader is to remove a member: who votes there.
        self._voters: dict[int, tuple[bytes, ...]] = {}
        # Copysets where another was chosen to go: unconfirmed, that may hold all the same.
        self._reconsidered: set[int] = set()
        self._config_indexes: dict[int, int] = {}  # by copyset, as its leader has last confirmed it
        self._return_turns: defaultdict[bytes, asyncio.Semaphore] = defaultdict(
            lambda: asyncio.Semaphore(_RETURN_STEPS_AT_ONCE)
        )
        self.journal = Journal()
        self.ties = TieBreaks(replicator, gateway, health)
        self._doubts = Doubts(replicator, gateway, health)

    def all(self) -> list[Callable[[], Awaitable[None]]]:
        moving = [self.schedule, self.ties.demote, self._doubts.resolve, self.carry_moves]
        return [*moving, self.tell_preferences, self.clean_up, self.limit]

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    # --- Deciding -------------------------------------------------------------------------------

    async def schedule(self) -> None:
        """Decides, commits what was decided, and keeps why."""

        async def one_pass() -> Pace:
            began = clock.monotonic()
            heard = self._health.heard()
            if heard.since != self._listening_since:  # it leads anew
                self._listening_since = heard.since
                self.journal.reset()
                self._fills.reset()
            tables = Tables.of(self._state)
            if self._stands_still(tables, heard):
                return Pace(_PASS_SECONDS)
            self._last = None  # until this one has ended, and not in an error
            now_ms, demand = clock.now_ms(), self._demand()
            made, view, self._leftovers, astray = await asyncio.to_thread(
                self._look, tables, heard, secrets.randbits(63), now_ms, demand
            )
            took = clock.monotonic() - began
            for decision in made.decisions:
                await self._replicator.submit(command_of(decision), decision.why)
            self.journal.note(now_ms, made, tables.chunkservers, self._state.moves, view)
            # Not with the first heartbeat: it may have been made before the replica was.
            self._seen_astray = {r: self._seen_astray.get(r, at) for r, at in astray.items()}
            self._astray = [r for r, at in astray.items() if at > self._seen_astray[r]]
            if self._leftovers or self._astray:
                self._found.set()
            found = bool(self._leftovers or astray)
            idle = not (made.decisions or made.queued_moves or tables.moves or found)
            # Who was given up as a target is barred for a time, which ends by itself.
            self._last = _Pass(tables, heard, demand, idle and not tables.stalled)
            await self._rest(made, took)
            return Pace()

        await repeat(one_pass)

    def _stands_still(self, tables: Tables, heard: Heard) -> bool:
        last = self._last
        return (
            last is not None
            and last.found_nothing
            and heard.now - last.heard.now < _STILL_SECONDS
            and tables == last.tables
            and self._demand() == last.demand
            and is_same(tables, heard, last.heard)
        )

    async def _rest(self, made: Plan, took: float) -> None:
        """Until the next pass: earlier when half of the moves have ended and others wait."""
        moves = len(self._state.moves)
        shortest = shortest_rest(took, waiting=made.queued_moves > 0)
        await asyncio.sleep(shortest)
        waited = shortest
        while waited < _PASS_SECONDS:
            if 2 * len(self._state.moves) <= moves:
                return
            await asyncio.sleep(_POLL_SECONDS)
            waited += _POLL_SECONDS

    def _look(
        self, tables: Tables, heard: Heard, seed: int, now_ms: int, demand: Demand = NO_DEMAND
    ) -> tuple[Plan, HealthView, list[Leftover], dict[tuple[bytes, int], float]]:
        view = assess(tables, heard, self._fills.look(tables, heard))
        made = plan(tables, view, self._settings.limits, seed, now_ms, demand)
        astray = find_lost(tables, heard) | find_strays(tables, heard)
        return made, view, find_leftovers(tables, heard), astray

    # --- Moves ----------------------------------------------------------------------------------

    async def carry_moves(self) -> None:
        """Every move, step by step, until it has ended."""
        # Of the last time that this metaserver led; another one has led since.
        self._hand_overs.clear()
        self._voters.clear()
        self._reconsidered.clear()
        at_once = sys.maxsize  # any number of moves may wait for ever
        await for_each(
            self._replicator.watches, lambda: list(self._state.moves), self._carry, at_once
        )

    async def _carry(self, copyset_id: int) -> bool:
        pause = _POLL_SECONDS
        try:
            while (move := self._state.moves.get(copyset_id)) is not None:
                if obstacle := self._awaited_by(move):
                    self.journal.waits[copyset_id] = obstacle
                    await asyncio.sleep(_AWAITING_SECONDS)
                    continue
                try:
                    done = await self._step_in_turn(move)
                    pause = _POLL_SECONDS
                except UnreachableError as error:
                    done = False
                    pause = min(2 * pause, _POLL_SECONDS_MAX)
                    self._complain(copyset_id, str(error))
                if done:
                    self.journal.waits.pop(copyset_id, None)
                else:
                    await asyncio.sleep(pause)
        finally:
            self._voters.pop(copyset_id, None)  # also after an error: the next move has others
            self._config_indexes.pop(copyset_id, None)
        self.journal.waits.pop(copyset_id, None)
        self._hand_overs.pop(copyset_id, None)
        self._reconsidered.discard(copyset_id)
        return True

    async def _step_in_turn(self, move: Move) -> bool:
        """The scheduler limits other moves, but all replicas of a store return at once (R28)."""
        if move.reason is not MoveReason.RETURN:
            return await self._step(move)
        async with self._return_turns[move.target]:
            return self._state.moves.get(move.copyset_id) != move or await self._step(move)

    def _awaited_by(self, move: Move) -> str:
        """Why a demoted replica cannot return yet. A host has too many to ask the stores (R28)."""
        if move.reason is not MoveReason.RETURN or move.step not in _RETURNING:
            return ""
        if move.step is MoveStep.DEMOTE:
            return "the other replica takes over"
        if self._health.state_of(move.target) is not StoreState.UP:
            return "its chunkserver is down"
        if self.ties.seconds_until_vote(move.target):
            return "its chunkserver has failed repeatedly, and gets its vote back later"
        return ""

    def _keeps_up(self, move: Move) -> bool:
        """Whether the last heartbeats show a target that could vote at once."""
        heard, leader = self._health.live(), self._health.leader_of(move.copyset_id)
        own = heard.report_of(move.target, move.copyset_id)
        led = heard.report_of(leader[1], move.copyset_id) if leader else None
        if own is None or led is None:
            return False
        # A target that the leader does not list is the leader itself, or was taken out.
        return all(
            own.applied_index and p.active and not p.syncing and p.lag_entries <= _LAG_ENTRIES_MAX
            for p in led.peers
            if p.store_id == move.target
        )

    async def _may_promote(self, move: Move) -> bool:
        """Where ties are broken, a promotion is announced first, and must then be quick (R28)."""
        is_guarded = ties.guards_promotion(self._state, move)
        if move.may_vote or not (is_guarded or move.reason is MoveReason.RETURN):
            return True
        stores = map(
            self._state.chunkservers.__getitem__, self._state.copysets[move.copyset_id].replicas
        )
        if is_guarded and any(each.maintenance_until_ms for each in stores):  # it may stop now
            self.journal.waits[move.copyset_id] = "another replica is in maintenance"
            return False
        if not self._keeps_up(move):
            self.journal.waits[move.copyset_id] = "the learner is not filled yet"
            return False
        # A voter that has just died looks well for a second, but confirms no leader.
        if is_guarded and not await self._read_voters(move.copyset_id):
            return False
        command = AllowPromotion(move.copyset_id, move.move_id)
        return not is_guarded or await self._replicator.submit(command) == Done(changed=True)

    async def _change_voters(
        self, move: Move, change: MemberChange, subject: bytes, heir: bytes = b""
    ) -> bool:
        """Where ties are broken, the order names a configuration that existed during this move. It
        can then do nothing after the move, however late it arrives (R28).
        """
        copyset_id, index, is_return = move.copyset_id, 0, move.reason is MoveReason.RETURN
        pool = self._state.pools[copyset_id >> 32]
        may_tie = is_return or pool.breaks_ties or pool.has_doubts
        if may_tie and not (is_return and change is MemberChange.PROMOTE):
            if not await self._read_voters(copyset_id):
                return False
            index = self._config_indexes[copyset_id]
            present = (await self._replicator.read_barrier()).moves.get(copyset_id)
            if present is None or (present.move_id, present.step) != (move.move_id, move.step):
                return False
            if change is not MemberChange.PROMOTE:
                await self._hear_last_two(copyset_id, subject)
        return await self._change(copyset_id, change, subject, heir, index)

    async def _hear_last_two(self, copyset_id: int, leaving: bytes) -> None:
        """Raises UnreachableError if one of the two voters that would stay has just died. Until the
        move ends no tie is broken, so the copyset would stop, whereas three voters go on (R28).
        """
        voters = self._voters.get(copyset_id, ())
        if len(voters) == 3 and leaving in voters:
            staying = (store for store in voters if store != leaving)
            for store in staying:  # an order that changes nothing, as in `_read_voters`
                await self._ask(store, copyset_id, (MemberChange.ADD_LEARNER, store))

    async def _step(self, move: Move) -> bool:
        """Whether it got further."""
        match move.step:
            case MoveStep.JOIN:
                await self._join(move)
                if not await self._change(move.copyset_id, MemberChange.ADD_LEARNER, move.target):
                    return False
                await self._replicator.submit(
                    AdvanceMove(move.copyset_id, move.move_id, MoveStep.FILL)
                )
            case MoveStep.FILL:
                await self._keep_joined(move)
                if not may_vote(move, self._state):
                    why = "its target shares a failure domain with another replica"
                    await self._replicator.submit(CancelMove(move.copyset_id, move.move_id, why))
                    return True
                source = self._who_goes(move)
                if source is None:
                    return False
                if not await self._may_promote(move):
                    return False
                if not await self._change_voters(move, MemberChange.PROMOTE, move.target):
                    return False
                await self._replicator.submit(self._voting(move, source))
            case MoveStep.REMOVE if not move.source:
                await self._end(move)
            case MoveStep.REMOVE | MoveStep.CANCEL:
                if move.step is MoveStep.REMOVE:
                    await self._keep_joined(move)
                if not await self._read_voters(move.copyset_id):
                    return False
                goes = self._who_goes(move)
                if goes is None:
                    return False
                if goes != move.leaving:
                    return await self._let_another_go(move, goes)
                if not await self._release(move):
                    return False
                if self._who_goes(move) in (move.leaving, None):  # else another was out before
                    await self._end(move)
        return True

    async def _join(self, move: Move, *, again: bool = False) -> None:
        target = self._state.chunkservers[move.target]
        await self._gateway.join_copysets(
            target.admin_address, target.store_id, [move.copyset_id], again=again
        )

    async def _keep_joined(self, move: Move) -> None:
        """A late order to remove an earlier replica, or damage, may have taken this one."""
        heartbeat = self._health.heartbeat(move.target)
        if (
            heartbeat is not None
            and move.copyset_id not in heartbeat.replicas
            and self._health.state_of(move.target) is StoreState.UP
        ):
            await self._join(move, again=True)

    async def _release(self, move: Move) -> bool:
        """Removes the leaving replica after it has handed over its leadership. Returns True once
        the removal is committed.
        """
        copyset = self._state.copysets[move.copyset_id]
        if self._is_kept(copyset, move.leaving):
            return False
        heir = self._heir(move)
        if copyset.preferred_leader == move.leaving:  # else it would take the leadership back
            await self._change(move.copyset_id, MemberChange.PREFER, heir)
        # The leader would rather drop a lost voter, but it knows no failure domains (R26).
        lost = lost_members(move, self._state, self._health)
        votes = move.leaving in self._voters.get(move.copyset_id, ())
        is_forced = lost and votes and move.leaving not in lost
        change = MemberChange.EVICT if is_forced else MemberChange.REMOVE
        return await self._change_voters(move, change, move.leaving, heir)

    def _is_kept(self, copyset: Copyset, store_id: bytes) -> bool:
        if self._health.leader_of(copyset.copyset_id) is None:
            return True  # until its leader has reported whom it awaits
        if is_kept := Evidence.live(self._state, self._health).holds(copyset, {store_id}):
            name = self._state.chunkservers[store_id].data_address
            self._complain(copyset.copyset_id, f"{name} may have the last copy of some sectors")
        return is_kept

    def _heir(self, move: Move) -> bytes:
        """Returns the replica that is to lead in place of the one that leaves."""
        staying = [s for s in self._state.copysets[move.copyset_id].replicas if s != move.leaving]
        turn = move.copyset_id % max(len(staying), 1)
        other_end = move.source if move.step is MoveStep.CANCEL else move.target
        return other_end or [*self._not_silent(staying[turn:] + staying[:turn]), *staying][0]

    def _who_goes(self, move: Move) -> bytes | None:
        voters = self._voters.get(move.copyset_id, ())
        goes = who_goes(move, self._state, self._health, voters)
        if goes is None:
            self._complain(move.copyset_id, "another replica is silent and may come back")
        return goes

    async def _let_another_go(self, move: Move, goes: bytes) -> bool:
        """Whether that is so from now on."""
        self._reconsidered.add(move.copyset_id)
        what = self._why_instead(move, goes)
        step = AdvanceMove(
            move.copyset_id,
            move.move_id,
            MoveStep.CANCEL,
            why=f"{what} when it had just been filled",
            instead=True,
        )
        if goes != move.target:
            why = f"{what} while a replica was on its way because {move.why}"
            step = replace(step, step=MoveStep.REMOVE, source=goes, why=why)
        return await self._replicator.submit(step) == Done(changed=True)

    def _voting(self, move: Move, source: bytes) -> AdvanceMove:
        step = AdvanceMove(move.copyset_id, move.move_id, MoveStep.REMOVE)
        if source == move.source:
            return step
        what = self._why_instead(move, source)
        why = f"{what} while a replica was on its way because {move.why}"
        return replace(step, source=source, why=why)

    def _why_instead(self, move: Move, goes: bytes) -> str:
        name = f"chunkserver {self._state.chunkservers[goes].data_address}"
        if self._health.state_of(goes) is not StoreState.UP:
            return f"{name} was lost"
        if goes in self._voters.get(move.copyset_id, (goes,)):
            return f"{name} shared a failure domain with another replica"
        return f"{name} was out already"

    async def _end(self, move: Move) -> None:
        heartbeat = self._health.heartbeat(move.target)
        report = heartbeat.replicas.get(move.copyset_id) if heartbeat else None
        size_bytes = report.used_bytes if report else 0
        if move.step is MoveStep.REMOVE:  # it is filled, though the report may be from before
            size_bytes = max(size_bytes, move.size_bytes)
        await self._replicator.submit(
            EndMove(
                move.copyset_id,
                move.move_id,
                self._heir(move),
                size_bytes,
                clock.now_ms(),
                out=move.leaving if move.copyset_id in self._reconsidered else b"",
            )
        )
        await self.ties.note_return(move)

    # --- Asking leaders -------------------------------------------------------------------------

    async def _read_voters(self, copyset_id: int) -> bool:
        """True once the copyset's leader has confirmed its committed voters.

        An order whose answer was lost may have removed one. The leader is told to add itself,
        which changes nothing, and which every version answers with its configuration.
        """
        return await self._change(copyset_id, MemberChange.ADD_LEARNER, subject=None)

    async def _change(
        self,
        copyset_id: int,
        change: MemberChange,
        subject: bytes | None,
        heir: bytes = b"",
        config_index: int = 0,
    ) -> bool:
        """True once the copyset's leader has committed it, or it held already.

        A leader does not remove itself: it is asked to make another the leader, `heir` first.
        If `subject` is None, the change is about the store that is asked.
        """
        copyset = self._state.copysets[copyset_id]
        removes = change in (MemberChange.REMOVE, MemberChange.EVICT)
        last: UnreachableError | None = None
        known: set[bytes] = set()
        ask = self._whom_to_ask(copyset)
        while ask:
            store_id = ask.pop(0)
            known.add(store_id)
            member = store_id if subject is None else subject
            try:
                if removes and store_id == subject:
                    outcome = await self._hand_over(store_id, copyset_id, heir)
                else:
                    outcome = await self._ask(store_id, copyset_id, (change, member), config_index)
            except UnreachableError as error:
                last = error
                self._health.note_order(store_id, answered=False)
                continue
            answered = outcome.applied or outcome.busy
            if answered and outcome.voters and (removes or subject is None):
                self._voters[copyset_id] = outcome.voters
            if outcome.applied:
                if subject is None:
                    self._config_indexes[copyset_id] = outcome.config_index
                return True
            if outcome.busy:
                self._complain(copyset_id, outcome.busy)
                members = outcome.voters + outcome.learners
                if change is MemberChange.PROMOTE and members and member not in members:
                    await self._cancel_taken_out(copyset_id, member)
                return False
            if outcome.leader is not None and outcome.leader not in known:
                ask = [outcome.leader, *(store for store in ask if store != outcome.leader)]
        if last is not None:
            raise last
        return False

    async def _cancel_taken_out(self, copyset_id: int, target: bytes) -> None:
        """A late order has taken it out, or a leader that began without it (R3): what it has may be
        newer than what the voters have, and has to go before it joins again.
        """
        move = self._state.moves.get(copyset_id)
        if move is not None and move.target == target:
            why = "its target was taken out of the copyset"
            await self._replicator.submit(CancelMove(copyset_id, move.move_id, why))

    def _whom_to_ask(self, copyset: Copyset) -> list[bytes]:
        """Returns the members that are not known to be down, with the presumed leader first."""
        members = list(self._state.members_of(copyset))
        leader = self._health.leader_of(copyset.copyset_id)
        if leader is not None and leader[1] in members:
            members = [leader[1], *(store for store in members if store != leader[1])]
        return self._not_silent(members)

    def _not_silent(self, members: Iterable[bytes]) -> list[bytes]:
        silent = (StoreState.DOWN, StoreState.GONE, StoreState.FAILED)
        return [store for store in members if self._health.state_of(store) not in silent]

    async def _ask(
        self,
        store_id: bytes,
        copyset_id: int,
        change: tuple[MemberChange, bytes],
        config_index: int = 0,
    ) -> ChangeOutcome:
        # The table stays as it is while a move runs, whereas the pool's count may change.
        move = self._state.moves.get(copyset_id)
        voters_min = len(self._state.copysets[copyset_id].replicas)
        if move is not None and not move.target and change[1] == move.source:
            voters_min -= 1  # the move drops a replica without replacing it
        return await self._gateway.change_members(
            self._admin_address(store_id), store_id, copyset_id, change, voters_min, config_index
        )

    async def _hand_over(self, store_id: bytes, copyset_id: int, heir: bytes) -> ChangeOutcome:
        """To another member at each try: writes may wait while one is made, and who has just died
        is not known to be down yet.
        """
        members = self._state.members_of(self._state.copysets[copyset_id])
        heirs = self._not_silent(dict.fromkeys((heir, *members)))
        heirs = [store for store in heirs if store != store_id]
        if not heirs:
            return ChangeOutcome(False, None, "no other member is there to lead")
        tries = self._hand_overs.get(copyset_id, 0)
        self._hand_overs[copyset_id] = tries + 1
        started, leader = await self._gateway.transfer_leader(
            self._admin_address(store_id), store_id, copyset_id, heirs[tries % len(heirs)]
        )
        return ChangeOutcome(False, leader, "leadership is handed over" if started else "")

    def _admin_address(self, store_id: bytes) -> str:
        chunkserver = self._state.chunkservers.get(store_id)
        if chunkserver is None:
            raise UnreachableError(f"There is no chunkserver {store_id.hex()}.")
        return chunkserver.admin_address

    def _complain(self, copyset_id: int, text: str) -> None:
        """Once per copyset and reason, not at every try."""
        if self.journal.waits.get(copyset_id) != text:
            self.journal.waits[copyset_id] = text
            _log.info("a move waits", extra={"copyset": copyset_id, "why": text})

    # --- Preferred leaders ----------------------------------------------------------------------

    async def tell_preferences(self) -> None:
        """What is wished here is in the copyset's configuration; its leader follows by itself."""
        await for_each(
            self._replicator.watches,
            self._untold,
            self._tell_preference,
            _PREFERENCES_AT_ONCE,
            of_servers=True,
        )

    def _untold(self) -> list[int]:
        state = self._state
        return [
            copyset.copyset_id
            for copyset in state.copysets.values()
            if not copyset.preference_told and copyset.copyset_id not in state.moves
        ]

    async def _tell_preference(self, copyset_id: int) -> bool:
        wanted = self._state.copysets[copyset_id].preferred_leader
        try:
            if not await self._change(copyset_id, MemberChange.PREFER, wanted):
                return False
        except UnreachableError as error:
            self._complain(copyset_id, str(error))
            return False
        await self._replicator.submit(ConfirmPreferred(copyset_id, wanted))
        return True

    # --- Stores ---------------------------------------------------------------------------------

    async def clean_up(self) -> None:
        """What a store has kept of copysets that are elsewhere by now is taken off it, what it has
        lost of its own is formed again, and who is a learner by mistake is none any more.
        """

        async def one_pass() -> Pace:
            astray, self._astray = self._astray, []
            for store_id in dict.fromkeys(store_id for store_id, _ in astray):
                copyset_ids = [c for store, c in astray if store == store_id]
                await self._form_again(store_id, copyset_ids)
                await self._take_out(store_id, copyset_ids)
            found, self._leftovers = self._leftovers, []
            for first in range(0, len(found), _REMOVALS_AT_ONCE):
                part = found[first : first + _REMOVALS_AT_ONCE]
                await asyncio.gather(*(self._remove(leftover) for leftover in part))
            return Pace(timeout_seconds=None)

        await self._found.wait()
        await repeat(one_pass, contextlib.nullcontext(self._found))

    async def _form_again(self, store_id: bytes, copyset_ids: list[int]) -> None:
        """R3: as replicas that may have promised what they do not know."""
        state = self._state
        lost = [
            Genesis(copyset.copyset_id, copyset.replicas, copyset.preferred_leader, again=True)
            for copyset in map(state.copysets.__getitem__, copyset_ids)
            if store_id in copyset.replicas
        ]
        if not lost:
            return
        address = state.chunkservers[store_id].admin_address
        _log.warning(
            "replicas are lost and formed again",
            extra={"store": store_id, "copysets": [genesis.copyset_id for genesis in lost][:16]},
        )
        try:
            formed = await self._gateway.form_copysets(address, store_id, lost)
            removed_before = [g.copyset_id for g in lost if g.copyset_id not in formed]
            if removed_before:  # R1: such a store joins only
                await self._gateway.join_copysets(address, store_id, removed_before, again=True)
        except UnreachableError as error:
            _log.info("replicas wait to be formed again", extra={"error": str(error)})

    async def _take_out(self, store_id: bytes, copyset_ids: list[int]) -> None:
        state = await self._replicator.read_barrier()  # with every move that anybody has begun
        for copyset_id in copyset_ids:
            leader = self._health.leader_of(copyset_id)
            known = copyset_id in state.moves or store_id in state.copysets[copyset_id].replicas
            if leader is None or known or self._is_kept(state.copysets[copyset_id], store_id):
                continue
            try:
                await self._ask(leader[1], copyset_id, (MemberChange.REMOVE, store_id))
            except UnreachableError as error:
                self._complain(copyset_id, str(error))

    async def _remove(self, leftover: Leftover) -> None:
        state = self._state
        chunkserver = state.chunkservers[leftover.store_id]
        move = state.moves.get(leftover.copyset_id)
        copyset = state.copysets.get(leftover.copyset_id)  # None: its pool is deleted
        if (copyset is not None and leftover.store_id in copyset.replicas) or (
            move is not None and move.target == leftover.store_id
        ):
            return
        try:
            await self._gateway.remove_replica(
                chunkserver.admin_address,
                leftover.store_id,
                leftover.copyset_id,
                leftover.config_index,
                leftover.leader_term,
            )
        except UnreachableError as error:
            self._complain(leftover.copyset_id, str(error))

    async def limit(self) -> None:
        """Every chunkserver that is up knows how much it may do in the background. Those that an
        order did not reach are told again, until one does.
        """
        told: dict[bytes, tuple[int, int]] = {}  # store -> process

        async def one_pass() -> Pace:
            untold = []
            for chunkserver in self._state.chunkservers.values():
                store_id = chunkserver.store_id
                heartbeat = self._health.heartbeat(store_id)
                if heartbeat is None:
                    continue
                is_told = told.get(store_id) == heartbeat.process
                if is_told and not self._health.is_unanswered(store_id):
                    continue
                if self._health.state_of(store_id) is StoreState.UP:
                    untold.append((chunkserver, heartbeat.process))
            answers = await asyncio.gather(*(self._set_limits(c) for c, _ in untold))
            for (chunkserver, process), answered in zip(untold, answers, strict=True):
                self._health.note_order(chunkserver.store_id, answered=answered)
                if answered:
                    told[chunkserver.store_id] = process
            pause = 0 if all(answers) else _POLL_SECONDS_MAX
            return on_change(unfinished=bool(untold), pause_seconds=pause)

        await repeat(one_pass, self._replicator.watches.servers())

    async def _set_limits(self, chunkserver: Chunkserver) -> bool:
        try:
            await self._gateway.set_limits(
                chunkserver.admin_address,
                chunkserver.store_id,
                self._settings.sync_bytes_per_second,
                self._settings.limits.syncs_per_store_max,
            )
        except UnreachableError as error:
            _log.debug("limits are not set yet", extra={"error": str(error)})
            return False
        return True
