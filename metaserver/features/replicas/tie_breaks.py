"""Carries out the step DEMOTE, in which one of two replicas goes on without the other (R28).

A host takes all its copysets with it, so requests, orders and commands come in batches, one for
each store. `Recovery.carry_moves` brings the demoted replica back. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections import defaultdict
from collections.abc import Sequence

from curve_py.base import clock
from metaserver.domain import ties
from metaserver.domain.event_texts import Text, store_names
from metaserver.domain.ports import ChunkserverGateway, UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.replicas.commands import BreakTies, EndDemotions
from metaserver.features.replicas.records import Move, MoveReason, MoveStep, Tie
from metaserver.service.event_origin import event_of
from metaserver.service.health import Health
from metaserver.service.passes import for_each
from metaserver.service.replicator import Replicator

TIES_MAX = 1024  # in one request, order or command
_AGAIN_SECONDS = 0.2
_AGAIN_SECONDS_MAX = 2.0
# Each demotion pauses I/O, so a replica that fails again and again waits longer for its vote.
_OUTAGE_SECONDS = 5.0  # demotions within this time belong to one outage
_OUTAGES_FREE = 2
_OUTAGES_KEPT_SECONDS = 600.0
_PENALTY_SECONDS, _PENALTY_SECONDS_MAX = 10.0, 300.0
_log = logging.getLogger(__name__)


class TieBreaks:
    """One per process."""

    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._outages: dict[bytes, list[float]] = {}  # by store: when it was demoted
        self._returned: dict[bytes, int] = {}  # by store: the newest move that an event covers

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    async def ask(self, asker: bytes, asked: Sequence[Tie]) -> None:
        """The store repeats a request that is not granted. Raises CurveError."""
        self._replicator.require_leader()
        if asker in self._health.reverted:  # it may lack writes, and not know that yet (R19)
            return
        state = self._state
        new = tuple(t for t in asked if ties.may_go_on(state, asker, t) and not _is_known(state, t))
        if not new:
            return
        for other in {each.other for each in new if not _is_returning(state, each.copyset_id)}:
            if not state.chunkservers[other].maintenance_until_ms:  # else its stop was planned
                self._note_outage(other)
        await self._replicator.submit(BreakTies(asker, new, clock.now_ms()))

    def _note_outage(self, store_id: bytes) -> None:
        now = clock.monotonic()
        times = [at for at in self._outages.get(store_id, ()) if now < at + _OUTAGES_KEPT_SECONDS]
        if not times or now > times[-1] + _OUTAGE_SECONDS:
            times.append(now)
        self._outages[store_id] = times

    def seconds_until_vote(self, store_id: bytes) -> float:
        """For how long a demoted replica on this store stays a learner, even if it keeps up."""
        times = self._outages.get(store_id, [])
        if len(times) <= _OUTAGES_FREE:
            return 0.0
        penalty = min(
            _PENALTY_SECONDS * 2.0 ** (len(times) - _OUTAGES_FREE - 1), _PENALTY_SECONDS_MAX
        )
        return max(0.0, times[-1] + penalty - clock.monotonic())

    async def note_return(self, move: Move) -> None:
        """After the end of a move. A store's returns get one event, when the last has ended."""
        if move.reason is not MoveReason.RETURN or move.cancelled:
            return
        state, store_id = self._state, move.target
        returns = (each for each in state.moves.values() if each.reason is MoveReason.RETURN)
        if any(each.target == store_id for each in returns):
            return
        # Moves that end together all get here.
        ended = (i for i, each in state.finished_moves.items() if each.target == store_id)
        ended_id = max(ended, default=0)
        if self._returned.get(store_id) != ended_id:
            self._returned[store_id] = ended_id
            text = Text("copyset.return", store_names(state, store_id), "has its votes again")
            await self._replicator.record(event_of(text))

    async def demote(self) -> None:
        """The duty. A survivor that does not answer holds up no other."""

        def survivors() -> list[int]:
            return [int.from_bytes(each) for each in self._demotions()]

        await for_each(self._replicator.watches, survivors, self._order_until_done, TIES_MAX)

    def _demotions(self) -> dict[bytes, list[Move]]:
        state, found = self._state, defaultdict(list)
        for move in state.moves.values():
            if move.step is MoveStep.DEMOTE:
                found[state.copysets[move.copyset_id].replicas[0]].append(move)
        return found

    async def _order_until_done(self, number: int) -> bool:
        survivor, pause = number.to_bytes(16), _AGAIN_SECONDS
        while moves := self._demotions().get(survivor):
            batches = (moves[at : at + TIES_MAX] for at in range(0, len(moves), TIES_MAX))
            try:
                await asyncio.gather(*(self._order(survivor, each) for each in batches))
                pause = _AGAIN_SECONDS
            except UnreachableError as error:
                pause = min(2 * pause, _AGAIN_SECONDS_MAX)
                _log.info("a survivor gets its order later", extra={"error": str(error)})
            await asyncio.sleep(pause)
        return True

    async def _order(self, survivor: bytes, moves: Sequence[Move]) -> None:
        address = self._state.chunkservers[survivor].admin_address
        orders = [Tie(each.copyset_id, each.term, each.target) for each in moves]
        passed = set(await self._gateway.obey_ties(address, survivor, orders))
        if ended := tuple((m.copyset_id, m.move_id) for m in moves if m.copyset_id in passed):
            await self._replicator.submit(EndDemotions(ended))


def _is_known(state: MetaState, tie: Tie) -> bool:
    move = state.moves.get(tie.copyset_id)
    return move is not None and move.step is MoveStep.DEMOTE and move.term >= tie.term


def _is_returning(state: MetaState, copyset_id: int) -> bool:
    return state.copysets[copyset_id].alone_since_ms != 0
