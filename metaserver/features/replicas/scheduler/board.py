"""The cluster as it will be once every move that runs, or was just decided, is done.

Owns: expected load and space of each store, expected members of each copyset, failure domains, and
the choice of a target. The scheduler's working copy; one per pass, never shared. Must not know why
something moves. Deterministic given the generator. Thread: whoever runs the pass.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from metaserver.domain.health_view import HealthView, StoreState, StoreView
from metaserver.domain.placement import closed_domains, domain_of
from metaserver.domain.tables import who_holds
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.pools.records import Copyset, FailureDomain, Pool
from metaserver.features.replicas.records import Move, MoveReason, MoveStep

Spread = tuple[int, int]  # how many zones, how many servers


@dataclass(slots=True, eq=False)
class Store:
    """One chunkserver. `load` and `used_bytes` are as they will be."""

    chunkserver: Chunkserver
    view: StoreView
    capacity_bytes: int
    used_bytes: int
    zone: str
    server: tuple[str, str]  # with its zone
    domains: Mapping[FailureDomain, tuple[str, ...]]  # by level
    peak_bytes: int  # if all that is on its way here arrives before anything leaves
    load: int = 0
    filling: int = 0  # replicas that are being filled there
    sending: int = 0  # replicas that are filled from there
    doubted: bool = False  # it takes no orders, or was given up as a target lately

    @property
    def store_id(self) -> bytes:
        return self.chunkserver.store_id

    @property
    def name(self) -> str:
        return f"chunkserver {self.chunkserver.data_address}"

    @property
    def is_usable(self) -> bool:
        """May get replicas, and give some away for balance."""
        return (
            self.chunkserver.life is ChunkserverLife.IN_SERVICE
            and self.view.state is StoreState.UP
            and not self.is_in_maintenance
        )

    @property
    def is_in_maintenance(self) -> bool:
        return self.chunkserver.maintenance_until_ms != 0

    @property
    def percent(self) -> float:
        return 100 * self.used_bytes / self.capacity_bytes

    def percent_with(self, more_bytes: int) -> float:
        return 100 * (self.used_bytes + more_bytes) / self.capacity_bytes

    def can_take(self, more_bytes: int, percent_max: float) -> bool:
        """`percent_max` is of the space that takes writes, without reserve and headroom."""
        writable_bytes = self.capacity_bytes - self.view.kept_bytes
        fits = 100 * (self.peak_bytes + more_bytes) <= percent_max * writable_bytes
        return fits and not self.view.full

    def ratio(self, more: float = 0.0) -> float:
        """Replicas per byte of capacity."""
        return (self.load + more) / self.capacity_bytes


class Board:
    """Invariant: `members[c]` has as many stores as copyset c will have replicas, all different."""

    def __init__(
        self,
        chunkservers: Mapping[bytes, Chunkserver],
        pools: Mapping[int, Pool],
        copysets: Mapping[int, Copyset],
        health: HealthView,
        rng: random.Random,
        barred: Mapping[int, frozenset[bytes]],
        held: Mapping[bytes, Mapping[int, None]] | None = None,
        ceiling_percent: float = 100,
    ) -> None:
        """`barred`: stores that are not to get a replica of the copyset for now. `held`: of
        who_holds, if that is known. `ceiling_percent`: Limits.replace_percent.
        """
        self.health = health
        self._pools = pools
        self.classes = {i: name for i, p in pools.items() if (name := p.settings.disk_class)}
        self._barred = barred
        self._rng = rng
        self._ceiling_percent = ceiling_percent
        self.stores = {
            store_id: _store(chunkserver, health.store(store_id))
            for store_id, chunkserver in chunkservers.items()
        }
        for store_id in frozenset().union(*barred.values()):
            self.stores[store_id].doubted = True
        self.members = {c.copyset_id: c.replicas for c in copysets.values()}
        self.pinned = {c.copyset_id: c.preferred_leader for c in copysets.values() if c.pinned}
        self._led_max: dict[bytes, int] = {}
        held = who_holds(copysets, self.stores) if held is None else held
        self.held = {store_id: dict(copyset_ids) for store_id, copyset_ids in held.items()}
        self.moving: set[int] = set()
        for store_id, store in self.stores.items():
            store.load = len(self.held[store_id])
        self.usable = [store for store in self.stores.values() if store.is_usable]
        self._usable_by_class = {"": self.usable} | {
            name: [store for store in self.usable if store.chunkserver.disk_class == name]
            for name in self.classes.values()
        }

    # --- Changing -------------------------------------------------------------------------------

    def adopt(self, move: Move) -> None:
        """A move that runs: as if it were done."""
        self.moving.add(move.copyset_id)
        if move.step is MoveStep.CANCEL:
            return
        self._leave(move.copyset_id, move.source, move.size_bytes)
        self._enter(move.copyset_id, move.target, self.left_bytes(move))
        # A host's demoted replicas all return at once, and must not hold up the rebuilds of others.
        is_limited = move.step is not MoveStep.REMOVE and move.reason is not MoveReason.RETURN
        if is_limited and not self.is_halted(move):
            self.occupy(move.copyset_id, move.target)

    def move(self, copyset_id: int, source: bytes, target: bytes) -> None:
        """One that has just been decided, whether it may start now or has to wait."""
        self.moving.add(copyset_id)
        size = self.size_of(copyset_id)
        self._leave(copyset_id, source, size)
        self._enter(copyset_id, target, size)

    def occupy(self, copyset_id: int, target: bytes) -> None:
        """Somebody is being filled, from the copyset's leader."""
        self.stores[target].filling += 1
        sender = self.sender(copyset_id)
        if sender is not None:
            sender.sending += 1

    def _leave(self, copyset_id: int, source: bytes, size_bytes: int) -> None:
        if source:
            self.members[copyset_id] = tuple(self._rest(copyset_id, source))
            del self.held[source][copyset_id]
            self.stores[source].load -= 1
            self.stores[source].used_bytes -= size_bytes

    def _enter(self, copyset_id: int, target: bytes, size_bytes: int) -> None:
        if target:
            self.members[copyset_id] = (*self.members[copyset_id], target)
            self.held[target][copyset_id] = None
            self.stores[target].load += 1
            self.stores[target].used_bytes += size_bytes
            self.stores[target].peak_bytes += size_bytes

    # --- Looking --------------------------------------------------------------------------------

    def usable_for(self, pool_id: int) -> list[Store]:
        return self._usable_by_class[self.classes.get(pool_id, "")]

    def has_class(self, copyset_id: int, store: Store) -> bool:
        """Whether the store has the disk class that the copyset's pool asks for, if any."""
        return self.classes.get(copyset_id >> 32) in (None, store.chunkserver.disk_class)

    def tier_of(self, store: Store) -> str:
        """Stores of one tier may hold the same pools."""
        disk_class = store.chunkserver.disk_class
        return disk_class if disk_class in self._usable_by_class else ""

    def member_in_maintenance(self, copyset_id: int) -> Store | None:
        stores = (self.stores[store_id] for store_id in self.members[copyset_id])
        return next((store for store in stores if store.is_in_maintenance), None)

    def led_max(self, store: Store) -> int:
        """Twice its share of the leaders. Ask only after the moves of the pass are decided."""
        if store.store_id not in self._led_max:
            share = sum(1 / len(self.members[each]) for each in self.held[store.store_id])
            self._led_max[store.store_id] = max(1, int(round(2 * share, 6)))
        return self._led_max[store.store_id]

    def size_of(self, copyset_id: int) -> int:
        return self.health.copyset(copyset_id).size_bytes

    def left_bytes(self, move: Move) -> int:
        """The space that its target still needs. The copyset may have grown or shrunk meanwhile."""
        health, copyset_id = self.health, move.copyset_id
        size = self.size_of(copyset_id) if self.sender(copyset_id) else move.size_bytes
        there = health.taken_bytes.get(copyset_id, health.filled_bytes.get(copyset_id, 0))
        return max(0, size - there)

    def has_space(self, store: Store, more_bytes: int = 0) -> bool:
        """With so much more, the store still has the space that is left to clients."""
        return store.can_take(more_bytes, self._ceiling_percent)

    def sender(self, copyset_id: int) -> Store | None:
        leader = self.health.copyset(copyset_id).leader
        return self.stores.get(leader) if leader else None

    def is_halted(self, move: Move) -> bool:
        """Nobody is known to lead its copyset, so that nothing can be done: not while members may
        lead that are still to be heard. Or its target is a demoted replica that is still away.
        """
        is_return = move.reason is MoveReason.RETURN
        if is_return and self.stores[move.target].view.state is not StoreState.UP:
            return True
        return self.sender(move.copyset_id) is None and all(
            self.stores[store_id].view.state is not StoreState.UNKNOWN
            for store_id in filter(None, {move.source, *self.members[move.copyset_id]})
        )

    def is_whole(self, copyset_id: int) -> bool:
        """It is led, and every replica serves: one may be moved without haste."""
        view = self.health.copyset(copyset_id)
        return view.leader is not None and view.healthy.issuperset(self.members[copyset_id])

    def may_leave(self, copyset_id: int, source: Store) -> bool:
        """It is led, and every other replica serves. That of the source may never do so there."""
        view = self.health.copyset(copyset_id)
        return (
            view.leader is not None
            and source.view.state is StoreState.UP
            and self.member_in_maintenance(copyset_id) is None
            and not (view.contradicted and source.is_usable)  # only a drain gives its data up
            and view.healthy.issuperset(self._rest(copyset_id, source.store_id))
        )

    def lost_members(self, copyset_id: int) -> list[Store]:
        stores = [self.stores[store_id] for store_id in self.members[copyset_id]]
        return [store for store in stores if store.view.state.is_lost]

    def spread_of(self, store_ids: Iterable[bytes]) -> Spread:
        where = [self.stores[store_id] for store_id in store_ids]
        return (len({store.zone for store in where}), len({store.server for store in where}))

    def spread_with(self, copyset_id: int, source: bytes, target: bytes) -> Spread:
        return self.spread_of((*self._rest(copyset_id, source), target))

    def _rest(self, copyset_id: int, source: bytes) -> list[bytes]:
        return [store_id for store_id in self.members[copyset_id] if store_id != source]

    def keeps_zones(self, copyset_id: int, source: Store, zone: str) -> bool:
        """Its replicas are in no fewer zones when one goes from the source to that one."""
        if zone == source.zone:
            return True
        rest = [self.stores[s].zone for s in self.members[copyset_id] if s != source.store_id]
        return zone not in rest or source.zone in rest

    def can_widen(self, copyset_id: int, zones: set[str], servers: set[tuple[str, str]]) -> bool:
        """Two replicas share a zone or a server, and one of these has none."""
        where = [self.stores[store_id] for store_id in self.members[copyset_id]]
        used_zones, used_servers = {s.zone for s in where}, {s.server for s in where}
        return (len(used_zones) < len(where) and not zones <= used_zones) or (
            len(used_servers) < len(where) and not servers <= used_servers
        )

    def widest_spread(self, replica_count: int, pool_id: int = 0) -> Spread:
        zones, servers = self.spread_of(store.store_id for store in self.usable_for(pool_id))
        return (min(zones, replica_count), min(servers, replica_count))

    def shares_domain(self, copyset_id: int, level: FailureDomain) -> bool:
        """Two of its replicas are in one domain of that level."""
        members = self.members[copyset_id]
        domains = {self.stores[store].domains[level] for store in members}
        return len(domains) < len(members)

    def shares_disk(self, copyset_id: int, store: Store) -> bool:
        """Another replica of the copyset is on the disk of this one."""
        level = FailureDomain.CHUNKSERVER
        rest = (self.stores[store_id] for store_id in self._rest(copyset_id, store.store_id))
        return any(other.domains[level] == store.domains[level] for other in rest)

    def closed_domains(self, copyset_id: int, source: bytes) -> set[tuple[str, ...]]:
        replicas = [self.stores[store_id].chunkserver for store_id in self.members[copyset_id]]
        return closed_domains(self._pools[copyset_id >> 32], replicas, source)

    def apart(self, copyset_id: int, source: bytes, stores: Iterable[Store]) -> list[Store]:
        """Those of `stores` that the pool's failure domain allows in place of `source` (R26)."""
        level = self._pools[copyset_id >> 32].failure_domain
        closed = self.closed_domains(copyset_id, source)
        return [store for store in stores if store.domains[level] not in closed]

    def candidates(self, copyset_id: int, source: bytes, percent_max: float) -> list[Store]:
        """Returns the stores that could take the replica of `source`, or an additional replica.

        Such a store is usable, has enough space, and is in a failure domain of its own. It is no
        member, keeps nothing of an earlier replica, and was not lately given up as a target of this
        copyset.
        """
        size = self.size_of(copyset_id)
        no_more = {*self.members[copyset_id], *self._barred.get(copyset_id, ())}
        return [
            store
            for store in self.apart(copyset_id, source, self.usable_for(copyset_id >> 32))
            if 100 * (store.used_bytes + size) <= percent_max * store.capacity_bytes
            and self.has_space(store, size)
            and store.chunkserver.store_id not in no_more
            and copyset_id not in store.view.reported
        ]

    def is_barred(self, copyset_id: int, store: Store) -> bool:
        return store.store_id in self._barred.get(copyset_id, ())

    def best_target(
        self, copyset_id: int, source: bytes, candidates: Iterable[Store], full_percent: float
    ) -> Store | None:
        """Chooses among the candidates by these preferences, in order.

        The store is not doubted. It spreads the replicas most widely. The replica does not make it
        full, for then it would have to give another one away. It has the least load.
        """
        size = self.size_of(copyset_id)
        rest = [self.stores[store_id] for store_id in self._rest(copyset_id, source)]
        zones, servers = {store.zone for store in rest}, {store.server for store in rest}
        return min(
            candidates,
            key=lambda store: (
                store.doubted,
                store.zone in zones,
                store.server in servers,
                store.percent_with(size) > full_percent,
                (store.load + 1) / store.capacity_bytes,
                self._rng.random(),
            ),
            default=None,
        )


def _store(chunkserver: Chunkserver, view: StoreView) -> Store:
    capacity = view.capacity_bytes or chunkserver.capacity_bytes or 1
    zone = chunkserver.zone
    server = (zone, chunkserver.server)
    used, peak = view.used_bytes, view.used_bytes + view.returning_bytes
    domains = {level: domain_of(chunkserver, level) for level in FailureDomain}
    return Store(chunkserver, view, capacity, used, zone, server, domains, peak, doubted=view.deaf)
