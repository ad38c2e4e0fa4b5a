"""Chooses the leaders that are nearest to the clients (decision 0039).

A leader that is chosen here is *pinned* in the state, which keeps the balancer away from it.
Invariant: no decision here lets a store lead more than `Board.led_max`. Any thread.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from metaserver.features.pools.records import Locality
from metaserver.features.replicas.scheduler.board import Store
from metaserver.features.replicas.scheduler.decisions import NewLeader
from metaserver.features.replicas.scheduler.draft import Draft

HAND_OVERS_MAX = 16  # in one pass
_PINS_MAX = 64  # that one pass sets or removes without a hand-over
_DISPLACING_FACTOR = 2


@dataclass(frozen=True, slots=True)
class Sample:
    """The requests of one copyset in one interval, weighted and per second."""

    costs: Mapping[bytes, float]  # by replica: the sum of their distances if it were the leader
    margin: float  # a smaller difference of costs is not worth a hand-over

    def gain(self, leader: bytes, heir: bytes) -> float:
        """0 unless the heir is clearly nearer."""
        if leader not in self.costs or heir not in self.costs:
            return 0.0
        gain = self.costs[leader] - self.costs[heir]
        return gain if gain >= self.margin else 0.0

    def worth(self, leader: bytes) -> float:
        """What another leader could lose."""
        return max(self.gain(other, leader) for other in self.costs)


@dataclass(frozen=True, slots=True)
class Demand:
    """The last two samples, by copyset. They leave out the copysets that any replica suits."""

    latest: Mapping[int, Sample] = field(default_factory=dict)
    earlier: Mapping[int, Sample] = field(default_factory=dict)
    sampled: frozenset[bytes] = frozenset()  # the stores that have counted for both
    settling: frozenset[int] = frozenset()  # these have followed their clients lately
    lapsed: frozenset[int] = frozenset()  # their pins have long been of no use

    def gain(self, copyset_id: int, leader: bytes, heir: bytes) -> float:
        samples = self.latest.get(copyset_id), self.earlier.get(copyset_id)
        return min(sample.gain(leader, heir) if sample else 0.0 for sample in samples)

    def worth(self, copyset_id: int, leader: bytes) -> float:
        samples = self.latest.get(copyset_id), self.earlier.get(copyset_id)
        return max(sample.worth(leader) if sample else 0.0 for sample in samples)


NO_DEMAND = Demand()


def follow_clients(draft: Draft, demand: Demand) -> None:
    if demand.latest or demand.lapsed:
        choice = _Choice(draft, demand)
        if not draft.urgent:
            choice.hand_over()
        choice.update_pins()


class _Choice:
    def __init__(self, draft: Draft, demand: Demand) -> None:
        self._draft, self._board, self._demand = draft, draft.board, demand
        self._copysets = draft.tables.copysets
        self._led = draft.led()
        self._taken = self._board.moving | {each.copyset_id for each in draft.decisions}
        self._least_worth: dict[bytes, list[tuple[float, int]]] = {}  # by leader, rising
        pools = {i for i, pool in draft.tables.pools.items() if pool.locality is not Locality.OFF}
        self._busy = [copyset_id for copyset_id in demand.latest if copyset_id >> 32 in pools]

    def hand_over(self) -> None:
        """The greatest gains come first."""
        wishes = []
        for copyset_id in self._busy:
            copyset = self._copysets[copyset_id]
            for heir in copyset.replicas:
                if gain := self._demand.gain(copyset_id, copyset.preferred_leader, heir):
                    wishes.append((gain, -len(self._led[heir]), copyset_id, heir))
        end = len(self._draft.decisions) + HAND_OVERS_MAX
        for gain, _, copyset_id, store_id in sorted(wishes, reverse=True):
            if len(self._draft.decisions) >= end:
                return
            store = self._board.stores[store_id]
            is_possible = self._may_change(copyset_id) and self._may_lead(store)
            if is_possible and (self._room(store) > 0 or self._displace(store, gain)):
                self._decide(copyset_id, store_id, "it is nearer to the clients", pinned=True)

    def update_pins(self) -> None:
        """For the leaders that stay."""
        end = len(self._draft.decisions) + _PINS_MAX
        for copyset_id in (*self._busy, *sorted(self._demand.lapsed & self._copysets.keys())):
            if len(self._draft.decisions) >= end:
                return
            copyset = self._copysets[copyset_id]
            leader = copyset.preferred_leader
            if copyset_id in self._taken:
                continue
            if copyset_id in self._demand.lapsed:
                if copyset.pinned and not self._demand.worth(copyset_id, leader):
                    self._decide(
                        copyset_id, leader, "for now, since no client needs it there", pinned=False
                    )
            elif not copyset.pinned and self._demand.worth(copyset_id, leader):
                self._decide(copyset_id, leader, "it is near to the clients", pinned=True)

    def _displace(self, store: Store, gain: float) -> bool:
        """Makes room on a store at its limit, if a copyset there has much less to lose."""
        leader = store.store_id
        if self._room(store) < 0 or leader not in self._demand.sampled:
            return False
        if leader not in self._least_worth:
            worths = ((self._demand.worth(each, leader), each) for each in self._led[leader])
            self._least_worth[leader] = sorted(worths)
        for worth, copyset_id in self._least_worth[leader]:
            if _DISPLACING_FACTOR * worth >= gain:
                break
            members = map(self._board.stores.__getitem__, self._board.members[copyset_id])
            heirs = [each for each in members if self._may_lead(each) and self._room(each) > 0]
            if heirs and self._may_change(copyset_id):
                why = f"{store.name} is near to the clients of a busier copyset"
                self._decide(copyset_id, max(heirs, key=self._room).store_id, why, pinned=False)
                return True
        return False

    def _may_change(self, copyset_id: int) -> bool:
        return (
            copyset_id not in self._taken
            and copyset_id not in self._demand.settling
            and self._board.is_whole(copyset_id)
        )

    def _may_lead(self, store: Store) -> bool:
        is_fit = store.is_usable and not (store.view.unfit or store.view.deaf)
        return is_fit and self._board.has_space(store)

    def _room(self, store: Store) -> int:
        return self._board.led_max(store) - len(self._led[store.store_id])

    def _decide(self, copyset_id: int, store_id: bytes, why: str, *, pinned: bool) -> None:
        del self._led[self._copysets[copyset_id].preferred_leader][copyset_id]
        self._led[store_id][copyset_id] = None
        self._taken.add(copyset_id)
        self._draft.decisions.append(NewLeader(copyset_id, store_id, why, pinned))
