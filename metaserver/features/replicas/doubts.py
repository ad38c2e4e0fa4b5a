"""Ends the doubts that a restore of the metadata leaves about copysets of two replicas (R28).

A leader's word corrects the table. The doubt ends once the same voters are confirmed in two terms,
because an order from before the restore may name the first of them, but no later one. A copyset
without a leader, or with one copy, stays doubted, and health reports it as such. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import replace

from curve_py.base import clock
from metaserver.domain import ties
from metaserver.domain.ports import ChunkserverGateway, MemberChange, UnreachableError
from metaserver.domain.state import MetaState
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.commands import ConfirmVoters
from metaserver.features.replicas.records import Confirmation, Tie
from metaserver.service.health import Health
from metaserver.service.passes import Pace, in_slices, on_change, repeat
from metaserver.service.replicator import Replicator

_COPYSETS_AT_ONCE = 128  # of one leading store
_PAUSE_SECONDS = 0.2
_log = logging.getLogger(__name__)


class Doubts:
    """One per process."""

    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        # By copyset: the voters of the first confirmation, and a term that is no earlier than its.
        self._first: dict[int, tuple[tuple[bytes, ...], int]] = {}

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    async def resolve(self) -> None:
        """The duty."""
        self._first.clear()
        await repeat(self._one_pass, self._replicator.watches.servers())

    async def _one_pass(self) -> Pace:
        pools = [pool for pool in self._state.pools.values() if pool.has_doubts]
        if not pools:
            self._first.clear()
            return on_change()
        copysets = (each for pool in pools for each in self._state.copysets_of(pool))
        led: dict[bytes, list[Copyset]] = defaultdict(list)
        doubting: set[int] = set()
        async for copyset in in_slices(each for each in copysets if each.doubted):
            doubting.add(copyset.copyset_id >> 32)
            leader = self._health.leader_of(copyset.copyset_id)
            if leader and ties.awaits_word(self._state, copyset):
                led[leader[1]].append(copyset)
        if len(doubting) < len(pools):  # a forced reconfiguration has ended the last doubt
            await self._replicator.submit(ConfirmVoters((), clock.now_ms()))
        await asyncio.gather(*(self._ask_store(store, each) for store, each in led.items()))
        return on_change(unfinished=True, pause_seconds=_PAUSE_SECONDS)

    async def _ask_store(self, leader: bytes, copysets: Sequence[Copyset]) -> None:
        try:
            for at in range(0, len(copysets), _COPYSETS_AT_ONCE):
                await self._advance(leader, copysets[at : at + _COPYSETS_AT_ONCE])
        except UnreachableError as error:
            _log.info("voters are confirmed later", extra={"error": str(error)})

    async def _advance(self, leader: bytes, copysets: Sequence[Copyset]) -> None:
        first = {
            each.copyset_id: known[1]
            for each in copysets
            if (known := self._first.get(each.copyset_id)) and known[0] == each.replicas
        }
        renewed = await self._end_terms(leader, list(first.items()))
        due = [c for c in copysets if c.copyset_id not in first or c.copyset_id in renewed]
        answers = await asyncio.gather(*(self._read_members(leader, each) for each in due))
        news, confirmed = [], []
        for copyset, found in zip(due, answers, strict=True):
            if found is None:
                continue
            if found.voters != copyset.replicas or found.learner:
                self._first.pop(copyset.copyset_id, None)
                news.append(found)
            elif copyset.copyset_id in renewed:
                news.append(replace(found, is_final=True))
            else:
                confirmed.append(found)
        if news:
            await self._replicator.submit(ConfirmVoters(tuple(news), clock.now_ms()))
        await self._note_first(leader, confirmed)

    async def _note_first(self, leader: bytes, confirmed: Sequence[Confirmation]) -> None:
        """A confirmation names no term, and a heartbeat may be old. The reported term is the
        present one if the store has passed the term before it, and not that term itself.
        """
        reported = ((each, self._health.leader_of(each.copyset_id)) for each in confirmed)
        terms = {each: known[0] for each, known in reported if known}
        orders = [(each.copyset_id, t) for each, term in terms.items() for t in (term - 1, term)]
        passed = await self._end_terms(leader, orders)
        for each, term in terms.items():
            if passed[each.copyset_id] == 1:
                self._first[each.copyset_id] = each.voters, term

    async def _end_terms(self, leader: bytes, terms: Sequence[tuple[int, int]]) -> Counter[int]:
        """Makes a leader of such a term begin a new one. Counts by copyset those that are over."""
        if not terms:
            return Counter()
        orders = [Tie(copyset_id, term, other=b"") for copyset_id, term in terms]
        return Counter(await self._gateway.obey_ties(self._address(leader), leader, orders))

    async def _read_members(self, leader: bytes, copyset: Copyset) -> Confirmation | None:
        """The leader is told to add itself, which changes nothing."""
        change, copyset_id = (MemberChange.ADD_LEARNER, leader), copyset.copyset_id
        outcome = await self._gateway.change_members(
            self._address(leader), leader, copyset_id, change, len(copyset.replicas)
        )
        if not outcome.applied:
            return None
        found = Confirmation(copyset_id, copyset.version, tuple(sorted(outcome.voters)))
        if len(found.voters) == 1 and outcome.learners:
            return replace(found, learner=outcome.learners[0])
        # A late order could promote any other learner, so the doubt lasts until that is taken out.
        return None if outcome.learners and found.voters == copyset.replicas else found

    def _address(self, store_id: bytes) -> str:
        return self._state.chunkservers[store_id].admin_address
