"""A model cluster for the scheduler: applies decisions by the real commands of the state machine,
step by step.
"""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import dataclass, field, replace
from typing import Any

from metaserver.domain import machine
from metaserver.domain.codec import encode_command
from metaserver.domain.command import Command
from metaserver.domain.health_view import CopysetView, HealthView, StoreState, StoreView
from metaserver.domain.placement import place
from metaserver.domain.results import Refusal
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.chunkservers.commands.lives import RegisterChunkserver
from metaserver.features.pools.commands import ConfirmFormed, CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.replicas.commands import AdvanceMove, CancelMove, EndMove, StartMove
from metaserver.features.replicas.records import Move, MoveStep
from metaserver.features.replicas.scheduler.board import Board
from metaserver.features.replicas.scheduler.decisions import Limits, Plan, command_of
from metaserver.features.replicas.scheduler.planning import plan

GIB = 1 << 30
LIMITS = Limits(syncs_per_store_max=2, moves_max=6)
PASS_SECONDS = 60
NEXT_STEP = {MoveStep.JOIN: MoveStep.FILL, MoveStep.FILL: MoveStep.REMOVE}


@dataclass
class Model:
    """A cluster whose chunkservers do what they are told, at once and without fail, except that
    those that are `lazy` are not filled. Between two passes lies PASS_SECONDS.
    """

    state: MetaState = field(default_factory=MetaState)
    sizes: dict[int, int] = field(default_factory=dict)
    conditions: dict[bytes, StoreState] = field(default_factory=dict)
    lazy: set[bytes] = field(default_factory=set)  # alive, and never filled
    lagging: set[bytes] = field(default_factory=set)  # up, but their replicas do not serve
    limits: Limits = LIMITS
    found_disks: dict[bytes, str] = field(default_factory=dict)
    flaws: dict[bytes, dict[str, Any]] = field(default_factory=dict)  # fields of a StoreView
    passes: int = 0
    now_ms: int = 0
    filling_since: dict[int, int] = field(default_factory=dict)  # by move of a lazy target

    def add(
        self,
        zone: str = "z",
        server: str = "",
        capacity: int = 100 * GIB,
        number: int = 0,
        disk: str = "",
    ) -> bytes:
        number = number or len(self.state.chunkservers) + 1
        store_id = bytes([number]) * 16
        address = f"10.0.0.{number}:1"
        self.run(
            RegisterChunkserver(
                store_id,
                address,
                address,
                "",
                zone,
                server or f"s{number}",
                capacity,
                1,
                shared_disk=disk,
            )
        )
        self.conditions[store_id] = StoreState.UP
        return store_id

    def pool(
        self,
        copysets: int = 16,
        replicas: int = 3,
        size: int = GIB,
        unformed: frozenset[bytes] = frozenset(),
    ) -> None:
        """`unformed`: who does not confirm its genesis."""
        chunkservers = list(self.state.chunkservers.values())
        placement = place(chunkservers, copysets, replicas, None, 1)
        self.run(
            CreatePool(
                b"p" * 16,
                1,
                "default",
                replicas,
                placement.failure_domain,
                placement.stores,
                placement.copysets,
            )
        )
        for store_id in self.state.chunkservers.keys() - unformed:
            self.run(ConfirmFormed(1, store_id))
        self.sizes = dict.fromkeys(self.state.copysets, size)
        self.kept: frozenset[bytes] = frozenset()

    def run(self, command: Command) -> Any:
        result = machine.apply(self.state, encode_command(command))
        assert not isinstance(result, Refusal), result
        return result

    def healthy(self, copyset_id: int) -> frozenset[bytes]:
        replicas = self.state.copysets[copyset_id].replicas
        return frozenset(r for r in replicas if self.conditions[r] is StoreState.UP) - self.lagging

    def leader(self, copyset_id: int) -> bytes | None:
        healthy = self.healthy(copyset_id)
        majority = len(healthy) > len(self.state.copysets[copyset_id].replicas) // 2
        return min(healthy) if majority else None

    def view(self, filled: dict[int, int] | None = None) -> HealthView:
        copysets = {}
        used: Counter[bytes] = Counter()
        for copyset in self.state.copysets.values():
            copysets[copyset.copyset_id] = CopysetView(
                leader=self.leader(copyset.copyset_id),
                healthy=self.healthy(copyset.copyset_id),
                size_bytes=self.sizes[copyset.copyset_id],
                kept=self.kept,
            )
            for store in copyset.replicas:
                used[store] += self.sizes[copyset.copyset_id]
        stores = {
            store: StoreView(
                state,
                "" if state is StoreState.UP else f"is {state.value}",
                capacity_bytes=self.state.chunkservers[store].capacity_bytes,
                used_bytes=used[store],
                disk=self.found_disks.get(store, ""),
            )
            for store, state in self.conditions.items()
        }
        stores |= {store: replace(stores[store], **flaw) for store, flaw in self.flaws.items()}
        return HealthView(stores, copysets, filled or {}, self._still())

    def _still(self) -> dict[int, float]:
        stuck = {m.move_id: m for m in self.state.moves.values() if self.is_stuck(m)}
        self.filling_since = {m: self.filling_since.get(m, self.now_ms) for m in stuck}
        return {
            move.copyset_id: (self.now_ms - self.filling_since[move_id]) / 1000
            for move_id, move in stuck.items()
        }

    def is_stuck(self, move: Move) -> bool:
        return move.target in self.lazy and move.step is MoveStep.FILL

    def plan(self, filled: dict[int, int] | None = None) -> Plan:
        self.passes += 1
        self.now_ms += 1000 * PASS_SECONDS
        tables = Tables.of(self.state)
        made = plan(tables, self.view(filled), self.limits, self.passes, self.now_ms)
        again = plan(tables, self.view(filled), self.limits, self.passes, self.now_ms)
        assert made == again, "the same input gives the same plan"
        self.check_limits(made)
        return made

    def apply(self, made: Plan) -> None:
        for decision in made.decisions:
            if isinstance(decision, StartMove) and decision.target:
                self.check_apart(decision)
            self.run(command_of(decision))

    def check_apart(self, move: StartMove) -> None:
        """R26: the target is in the failure domain of no replica that stays."""
        state = self.state
        depth = list(FailureDomain).index(state.pools[move.copyset_id >> 32].failure_domain) + 1
        places = {
            store_id: (each.zone, each.server, each.shared_disk or store_id)[:depth]
            for store_id, each in state.chunkservers.items()
            if not each.is_removed
        }
        staying = {*state.copysets[move.copyset_id].replicas} - {move.source}
        assert places[move.target] not in map(places.get, staying), move

    def advance(self, move: Move) -> None:
        if self.is_stuck(move):
            return
        if (step := NEXT_STEP.get(move.step)) is not None:
            self.run(AdvanceMove(move.copyset_id, move.move_id, step))
        else:
            self.run(EndMove(move.copyset_id, move.move_id, b"", 0, self.now_ms))

    def settle(self, rng: random.Random | None = None, passes_max: int = 600) -> Plan:
        """Passes until nothing is decided and nothing moves; the last plan. Checks each pass."""
        for _ in range(passes_max):
            made = self.plan()
            self.apply(made)
            self.check()
            if not made.decisions and not self.state.moves:
                return made
            for move in list(self.state.moves.values()):
                if rng is None or rng.random() < 0.6:
                    self.advance(self.state.moves[move.copyset_id])
            self.check()
        raise AssertionError(f"still {self.plan().decisions[:3]} after {passes_max} passes")

    def check(self) -> None:
        """What must hold at any time."""
        for copyset in self.state.copysets.values():
            pool = self.state.pools[copyset.copyset_id >> 32]
            assert len(set(copyset.replicas)) == len(copyset.replicas) == pool.replica_count
            stores = [self.state.chunkservers[store_id] for store_id in copyset.replicas]
            disks = [(store.server, store.shared_disk) for store in stores if store.shared_disk]
            assert len(set(disks)) == len(disks)
            assert copyset.preferred_leader in copyset.replicas
            assert set(copyset.replicas) <= set(self.state.members_of(copyset))
        for move in self.state.moves.values():
            assert move.source in self.state.copysets[move.copyset_id].replicas

    def check_limits(self, made: Plan) -> None:
        """Nothing starts beyond them. More may run once a copyset has a leader again."""
        given_up = {d.copyset_id for d in made.decisions if isinstance(d, CancelMove)}
        filling = Counter(
            move.target
            for move in self.state.moves.values()
            if move.step in NEXT_STEP
            and move.copyset_id not in given_up
            and self.leader(move.copyset_id)
        )
        started = [move.target for move in starts(made)]
        filling.update(started)
        assert all(filling[target] <= self.limits.syncs_per_store_max for target in started)
        assert not started or sum(filling.values()) <= self.limits.moves_max

    def load(self) -> Counter[bytes]:
        held = Counter(s for c in self.state.copysets.values() for s in c.replicas)
        return Counter({store: held[store] for store in self.state.chunkservers})

    def wishes(self) -> Counter[bytes]:
        return Counter(c.preferred_leader for c in self.state.copysets.values())

    def board(self) -> Board:
        state = self.state
        return Board(
            state.chunkservers, state.pools, state.copysets, self.view(), random.Random(1), {}
        )

    def lose(self, store: bytes, state: StoreState = StoreState.GONE) -> None:
        self.conditions[store] = state


def cluster(count: int = 4, **options: Any) -> Model:
    model = Model()
    for _ in range(count):
        model.add()
    model.pool(**options)
    return model


def starts(made: Plan) -> list[StartMove]:
    return [decision for decision in made.decisions if isinstance(decision, StartMove)]
