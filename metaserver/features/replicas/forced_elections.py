"""Gives a leader to a copyset that is being written off (docs/decisions/0018).

Usually the survivor with the best log is elected by the others. If the replicas have different
histories, or cannot elect each other, one of them continues alone and the others are rebuilt from
it. So does the leader of a starved copyset. If none is left, the copyset begins again empty.

Invariants: nothing is chosen before every survivor has answered. A write-off without consent stops
as soon as it could lose a write (R21). All other replicas are silent before one leads alone. Every
order is idempotent. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Set

from curve_py.base import clock
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import ChunkserverGateway, Survivor, UnreachableError, WriteOffStep
from metaserver.domain.state import MetaState
from metaserver.features.replicas.commands import KeepReplica
from metaserver.features.replicas.consent import fence_users, mark_losses
from metaserver.features.replicas.records import FORCED_TERMS, WriteOff
from metaserver.service.health import Health
from metaserver.service.losses import STARVED_MS, Evidence, Verdict
from metaserver.service.replicator import Replicator

_ORDERS_AT_ONCE = 64
_ELECTION_SECONDS = 20.0  # then the survivors count as unable to elect each other
_ELECTING = "it is being elected"
NEEDS_CONSENT = "it may lose writes by now, so it needs --accept-loss"
HALF_FILLED = "its last replica was in the middle of a backfill, and cannot lead"


class ForcedElections:
    """One per process."""

    def __init__(self, replicator: Replicator, gateway: ChunkserverGateway, health: Health) -> None:
        self._replicator = replicator
        self._gateway = gateway
        self._health = health
        self._orders = asyncio.Semaphore(_ORDERS_AT_ONCE)
        self._leaderless_since: dict[int, float] = {}

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    def reset(self) -> None:
        self._leaderless_since.clear()

    async def order(self, copyset_id: int, store: bytes, step: WriteOffStep) -> Survivor:
        """Raises UnreachableError."""
        stores, record = self._state.chunkservers, self._state.write_offs.get(copyset_id)
        lost = tuple(each.store_id for each in stores.values() if each.is_removed)
        address, term = stores[store].admin_address, record.term if record else 0
        async with self._orders:
            return await self._gateway.write_off(address, store, copyset_id, step, lost, term)

    async def advance(self, record: WriteOff, contradicted: Set[bytes]) -> bytes | str:
        """Returns the copyset's leader. Without one, it takes a step and says what it waits for."""
        state, copyset_id = self._state, record.copyset_id
        members = state.members_of(state.copysets[copyset_id])
        since = self._leaderless_since.pop(copyset_id, clock.monotonic())
        found: dict[bytes, Survivor] = {}
        silent = ""
        former = self._former_members(record)
        for store in dict.fromkeys((*members, *record.abandoned, *contradicted, *former)):
            if state.chunkservers[store].is_removed:
                continue
            try:
                found[store] = await self.order(copyset_id, store, WriteOffStep.HOLD)
            except UnreachableError as error:
                silent = f"a survivor is to say how good its replica is, but: {error}"
        must_choose = bool(contradicted) or record.keep in found or _have_forked(found)
        for store, survivor in found.items():
            is_final = survivor.term >= record.term if record.term else not must_choose
            if survivor.leads and is_final:
                self._health.note_leader(copyset_id, survivor.term, store)
                return store
        if silent:
            return silent
        evidence, copyset = Evidence.live(state, self._health), state.copysets[copyset_id]
        starved = None if record.term else evidence.starved_leader(copyset)
        if record.lossless and _may_lose(evidence, record, found, starved, must_choose):
            return NEEDS_CONSENT
        try:
            if starved:
                return await self._choose(record, found, starved if record.lossless else None)
            if record.term and members[0] in found:
                return await self._lead_alone(record, members[0], found)
            if self._health.leader_of(copyset_id) is None:
                self._leaderless_since[copyset_id] = since
            is_late = clock.monotonic() > since + _ELECTION_SECONDS
            voters = (found.get(store) for store in state.copysets[copyset_id].replicas)
            lacks_a_vote = any(each and each.why and not each.term for each in voters)  # no replica
            # Only KeepReplica makes the table name a demoted replica again (R28).
            was_alone = state.copysets[copyset_id].may_be_stale
            alone = must_choose or is_late or lacks_a_vote or was_alone or bool(record.term)
            return await self._elect(record, found, alone)
        except UnreachableError as error:
            return str(error)

    def _former_members(self, record: WriteOff) -> list[bytes]:
        """A demoted replica that was given up for another may still have the most data (R28)."""
        if record.lossless or not self._state.copysets[record.copyset_id].may_be_stale:
            return []
        heard = self._health.live()
        return [
            store
            for store in self._state.chunkservers
            if heard.state_of(store) is StoreState.UP and heard.report_of(store, record.copyset_id)
        ]

    async def _elect(self, record: WriteOff, found: Mapping[bytes, Survivor], alone: bool) -> str:
        able = {store: each for store, each in found.items() if not each.why}
        is_held = (
            alone and bool(able) and not self._may_abandon(record, found.keys() - {_best(able)})
        )
        if (alone or not able) and not is_held:
            return await self._choose(record, found)
        told = await self.order(record.copyset_id, _best(able), WriteOffStep.LEAD)
        return NEEDS_CONSENT if is_held else told.why or _ELECTING

    def _may_abandon(self, record: WriteOff, stores: Set[bytes]) -> bool:
        copyset = self._state.copysets[record.copyset_id]
        evidence = Evidence.live(self._state, self._health)
        return not record.lossless or evidence.verdict(copyset, stores) is Verdict.FREE

    async def _choose(
        self, record: WriteOff, found: Mapping[bytes, Survivor], leader: bytes | None = None
    ) -> str:
        filled = {store: each for store, each in found.items() if each.has_content}
        if filled:
            chosen = leader or (record.keep if record.keep in filled else _best(filled))
        elif torn := self._torn_replicas(record, found):
            return (
                f"{HALF_FILLED}. To begin again empty, remove the chunkserver {torn[0]} as lost, "
                "once its other replicas have moved"
            )
        elif homes := self._empty_homes(record.copyset_id):
            chosen = homes[record.copyset_id % len(homes)]
        else:
            return "nothing is left of it, and no chunkserver can take it: add one"
        # The clock also passes the terms that only the lost replicas and their clients have seen.
        seen = max([record.term, *(each.term for each in found.values())])
        term = max(seen + 2 * FORCED_TERMS, int(clock.now() * 1_000_000))
        others = tuple(sorted(found.keys() - {chosen}))
        await self._replicator.submit(KeepReplica(record.copyset_id, chosen, others, term))
        return _ELECTING

    def _torn_replicas(self, record: WriteOff, found: Mapping[bytes, Survivor]) -> list[str]:
        """The addresses of demoted replicas whose return was cut short. They have nearly all the
        data, which a consent to lose the latest writes does not give up (R28).
        """
        if not self._state.copysets[record.copyset_id].may_be_stale:
            return []
        stores = self._state.chunkservers
        return [stores[store].data_address for store, each in found.items() if each.last_index]

    def _empty_homes(self, copyset_id: int) -> list[bytes]:
        heard = self._health.live()
        return [
            each.store_id
            for each in self._state.disks_for(self._state.pools[copyset_id >> 32])
            if heard.state_of(each.store_id) is StoreState.UP
            and heard.report_of(each.store_id, copyset_id) is None
        ]

    async def _lead_alone(
        self, record: WriteOff, chosen: bytes, found: Mapping[bytes, Survivor]
    ) -> str:
        copyset_id = record.copyset_id
        for store in found.keys() - {chosen}:
            await self.order(copyset_id, store, WriteOffStep.ABANDON)
        if record.abandoned and not record.lossless and found[chosen].term < record.term:
            # Another history may have had a leader, and so new attachments, until just now.
            await fence_users(self._replicator, [copyset_id], spares_waiting=True)
            await mark_losses(
                self._replicator,
                [copyset_id],
                with_whole_snapshots=[copyset_id],
                spares_marked=True,
            )
        if not found[chosen].has_content:
            address = self._state.chunkservers[chosen].admin_address
            await self._gateway.join_copysets(address, chosen, [copyset_id], again=False)
        await self.order(copyset_id, chosen, WriteOffStep.LEAD_ALONE)
        return _ELECTING


def _may_lose(
    evidence: Evidence,
    record: WriteOff,
    found: Mapping[bytes, Survivor],
    starved: bytes | None,
    must_choose: bool,
) -> bool:
    copyset = evidence.tables.copysets[record.copyset_id]
    if record.term:  # The abandoned replicas count as contradicted, by this write-off's own order.
        kept = found.get(copyset.replicas[0])
        return kept is None or (kept.term < record.term and not _has_the_best_log(kept, found))
    if must_choose or evidence.holds(copyset, found.keys()):
        return True
    if starved is None:
        sure = {store for store, each in found.items() if not (each.damaged or each.why)}
    else:
        # A later leader needed a majority, so one of the replicas that remember their terms knows
        # of it. The term is the reported one, since the leader may have been deposed meanwhile.
        report = evidence.blocked_report(copyset, STARVED_MS)
        sure = {store for store, each in found.items() if each.term and not each.damaged}
        if report is None or starved not in sure or not found[starved].has_content:
            return True
        if any(each.term > report.term for each in found.values()):
            return True
    return evidence.may_lose(copyset, evidence.members(copyset) - sure)


def _has_the_best_log(kept: Survivor, found: Mapping[bytes, Survivor]) -> bool:
    logs = ((each.last_term, each.last_index) for each in found.values() if each.has_content)
    is_whole = not (kept.damaged or kept.why)
    return is_whole and all(each <= (kept.last_term, kept.last_index) for each in logs)


def _have_forked(found: Mapping[bytes, Survivor]) -> bool:
    return any(each.contradicted for each in found.values())


def _best(found: Mapping[bytes, Survivor]) -> bytes:
    """Terms order the logs of one history. Of two histories, the longer one has more writes."""
    if _have_forked(found):
        return max(found, key=lambda store: (found[store].last_index, not found[store].damaged))
    return max(found, key=lambda store: (found[store].last_term, found[store].last_index))
