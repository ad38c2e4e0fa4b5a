"""Model chunkservers: they keep the contract of curve_py/proto/chunkserver.proto, lose orders and
answers, and note what metaservers must not order (docs/development.md, "What metaservers may
order"). `Setup` puts metaservers over them.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import random
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from curve_py.base import clock
from curve_py.proto import common_pb2 as pb
from harness.models.fences import VolumeFences
from harness.wait import eventually_async
from metaserver.domain.ports import (
    ChangeOutcome,
    CopysetOutcome,
    Genesis,
    MemberChange,
    Survivor,
    UnreachableError,
    WriteOffStep,
)
from metaserver.domain.survey import Contents
from metaserver.entrypoints.bootstrap import basic_duties
from metaserver.features.attachments.records import Fence
from metaserver.features.chunkservers.commands.lives import DrainChunkserver, RegisterChunkserver
from metaserver.features.chunkservers.silences import Silences
from metaserver.features.pools.commands import CreatePool
from metaserver.features.pools.records import FailureDomain
from metaserver.features.replicas.assess import FINAL
from metaserver.features.replicas.duties import Recovery, RecoverySettings
from metaserver.features.replicas.journal import Journal
from metaserver.features.replicas.lost_layers import LostLayers
from metaserver.features.replicas.records import Tie
from metaserver.features.replicas.scheduler.decisions import Limits
from metaserver.features.replicas.write_offs import WriteOffs
from metaserver.service.health import Health, ReportOrder
from metaserver.service.replicator import Replicator

GIB = 1 << 30
VOTERS = 3


@dataclass
class Group:
    """A copyset's committed configuration and its leader."""

    voters: set[bytes]
    learners: set[bytes] = field(default_factory=set)
    preferred: bytes = b""
    leader: bytes = b""
    term: int = 1
    index: int = 1
    filled: set[bytes] = field(default_factory=set)
    damaged: set[bytes] = field(default_factory=set)  # voters that make no majority (R3)
    past: dict[int, set[bytes]] = field(default_factory=dict)  # members, by index
    blocked_since: float | None = None  # its log lacks a majority with space (R8)
    syncing: set[bytes] = field(default_factory=set)  # voters in a backfill
    terms: dict[bytes, int] = field(default_factory=dict)  # those that differ from the leader's
    abandoned: set[bytes] = field(default_factory=set)
    # Members that may have a sector which the others cannot read (R11), and since when.
    awaited: dict[bytes, float] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.past[self.index] = {*self.voters}

    def __setattr__(self, name: str, value: Any) -> None:
        """As in Raft, each new leader has a new term. The metaservers order leaders by it."""
        if name == "leader" and value and value != self.leader:
            self.term += 1
        super().__setattr__(name, value)

    def changed(self) -> None:
        self.index += 1
        self.past[self.index] = self.voters | self.learners


class World:
    """Chunkservers and their copysets. Also the gateway to them (ports.ChunkserverGateway)."""

    def __init__(self, stores: list[bytes]) -> None:
        self.rng = random.Random(random.getrandbits(64))
        self.stores = stores
        self.dead: set[bytes] = set()
        self.failed: dict[bytes, str] = {}
        self.groups: dict[int, Group] = {}
        self.replicas: dict[bytes, set[int]] = {store: set() for store in stores}
        self.limits: dict[bytes, tuple[int, int]] = {}
        self.loss = 0.0  # of orders, and of answers
        self.again = 0.0  # of orders that come a second time, when others may have overtaken them
        self.answers_lost = 0
        self.slow_fills = False
        self.lazy: set[bytes] = set()  # alive, and never filled
        self.deaf: set[bytes] = set()  # it is heard, and takes no orders
        self.mute: set[bytes] = set()  # it goes on, and no metaserver hears of it
        self.apart: set[bytes] = set()  # metaservers and it hear each other, its peers do not
        self.untold: set[int] = set()  # a survivor leads, and has not got the fences again
        self.heirs: dict[int, list[bytes]] = {}  # to whom leaders were told to hand over
        # Called with "votes", "leads" or "is out", a copyset and the store of which it is true now.
        self.on_change: Callable[[str, int, bytes], None] = lambda what, copyset, store: None
        self.deleted_pools: set[int] = set()
        self.violations: list[str] = []
        self.table: Callable[[int], tuple[bytes, ...]] = lambda copyset: ()
        # How many voters a copyset has before and after its move.
        self.counts: Callable[[int], tuple[int, int]] = lambda copyset: (VOTERS, VOTERS)
        # The failure domain of a store; None if it was removed.
        self.domain: Callable[[bytes], object] = lambda store: store
        self.source: Callable[[int], bytes] = lambda copyset: b""  # of its move
        self.is_deleted: Callable[[int], bool] = lambda volume: False
        self.fences = VolumeFences(self.wrong)
        self.peers: dict[bytes, int] = {}  # versions of the tables that stores have
        self._formed: set[tuple[bytes, int]] = set()
        self._joined: dict[tuple[bytes, int], int] = {}  # the copyset's index then
        self._repeats: set[asyncio.Task[None]] = set()

    def wrong(self, what: str) -> None:
        """Not of an order that comes again: it was right when it was sent."""
        if asyncio.current_task() not in self._repeats:
            self.violations.append(what)

    def repeat(self, order: Callable[[], Coroutine[Any, Any, Any]]) -> None:
        async def come_again() -> None:
            await asyncio.sleep(self.rng.uniform(0, 10))
            with contextlib.suppress(UnreachableError):
                await order()

        task = asyncio.create_task(come_again())
        self._repeats.add(task)
        task.add_done_callback(self._repeats.discard)

    # --- Orders ---------------------------------------------------------------------------------

    async def _reach(self, store: bytes) -> None:
        await asyncio.sleep(0)
        if store in self.dead | self.deaf or self.rng.random() < self.loss:
            raise UnreachableError("lost on the way")

    async def _back(self) -> None:
        await asyncio.sleep(0)
        if self.rng.random() < self.loss:
            self.answers_lost += 1
            raise UnreachableError("the answer is lost")

    async def form_copysets(self, address: str, store: bytes, copysets: list[Genesis]) -> set[int]:
        await self._reach(store)
        for genesis in copysets:
            key = store, genesis.copyset_id
            if not genesis.again and key in self._formed and key[1] not in self.replicas[store]:
                self.wrong("R3: a lost replica is formed as if it had never been")
            if store not in genesis.voters:
                self.wrong("R1: formed where it is no member")
            leader = genesis.preferred_leader
            group = Group({*genesis.voters}, preferred=leader, leader=leader)
            known = self.groups.setdefault(genesis.copyset_id, group)
            if not genesis.again and key not in self._formed and known.past[1] != group.voters:
                self.wrong("R1: its members got different geneses")
            self._formed.add(key)
            self.replicas[store].add(genesis.copyset_id)
        await self._back()
        return {genesis.copyset_id for genesis in copysets}

    async def join_copysets(
        self, address: str, store: bytes, copysets: list[int], *, again: bool = False
    ) -> None:
        await self._reach(store)
        self.replicas[store].update(copysets)
        self._joined |= {(store, copyset): self.groups[copyset].index for copyset in copysets}
        await self._back()

    async def change_members(
        self,
        address: str,
        store: bytes,
        copyset: int,
        change: tuple[MemberChange, bytes],
        voters_min: int,
        config_index: int = 0,
    ) -> ChangeOutcome:
        await self._reach(store)
        group = self.groups[copyset]
        if group.leader != store or not self.majority(group):
            return ChangeOutcome(False, group.leader or None)
        if group.blocked_since is not None:
            return ChangeOutcome(False, store, "its log is blocked")
        if config_index not in (0, group.index):
            return ChangeOutcome(False, store, "its configuration has changed")
        before = {*group.voters}
        busy = self._changed(copyset, group, *change, voters_min)
        self._check_domains(copyset, before, group.voters)
        await self._back()
        members = tuple(group.voters), tuple(group.learners)
        return ChangeOutcome(not busy, store, busy, *members, group.index)

    async def obey_ties(self, address: str, store: bytes, orders: list[Tie]) -> list[int]:
        await self._reach(store)
        for order in orders:
            group = self.groups[order.copyset_id]
            if group.term == order.term and group.voters == {store, order.other}:
                group.voters, group.learners, group.filled = {store}, {order.other}, set()
                group.leader = store
                group.term += 1
                group.changed()
        await self._back()
        later = [
            each.copyset_id for each in orders if self.groups[each.copyset_id].term > each.term
        ]
        return list(self._led(store, later))

    def _most_together(self, voters: set[bytes]) -> int:
        return max(Counter(filter(None, map(self.domain, voters))).values(), default=0)

    def _check_domains(self, copyset: int, before: set[bytes], after: set[bytes]) -> None:
        """R26, for one change of the voters."""
        most = self._most_together
        if len(after) > 2 and 2 * most(after) > len(after) and 2 * most(before) <= len(before):
            could_be_less = min(most(before - {each}) for each in before) < most(after)
            if after > before or could_be_less:
                self.wrong("R26: a majority has come to lie in one domain")
        for new in after - before:
            if self.domain(new) in map(self.domain, before - {self.source(copyset)}):
                self.wrong("R26: a voter joins one that stays in its domain")

    def _check_not_awaited(self, group: Group, store: bytes) -> None:
        """The metaservers learn of it with the next heartbeat."""
        if clock.monotonic() - group.awaited.pop(store, clock.monotonic()) > 2:
            self.wrong("R21: a replica goes that may have the last copy of a sector")

    def _changed(
        self, copyset: int, group: Group, kind: MemberChange, subject: bytes, voters_min: int
    ) -> str:
        members = group.voters | group.learners
        before, after = self.counts(copyset)
        if voters_min not in (before, min(before, after)):
            self.wrong("R1: another number of voters than its table has")
        match kind:
            case MemberChange.ADD_LEARNER if subject not in members:
                if len(members) > before + 1:
                    self.wrong("more than two members too many")
                if (subject, copyset) not in self._joined:
                    self.wrong("R1: added before it joined")
                group.learners.add(subject)
            case MemberChange.PROMOTE if subject not in group.voters:
                if subject not in group.learners:
                    return "it is no learner"
                if subject not in group.filled:
                    return "it is not filled yet"
                if len(group.voters) > before:
                    self.wrong("two voters too many")
                if subject not in self.table(copyset):
                    self.wrong("promoted before clients can know it")
                group.learners.discard(subject)
                group.voters.add(subject)
                self.on_change("votes", copyset, subject)
            case MemberChange.REMOVE | MemberChange.EVICT if subject in members:
                if subject == group.leader:
                    self.wrong("a leader is to remove itself")
                    return "it leads"
                lost = self.dead | self.apart | self.failed.keys()
                if subject in group.voters and len(group.voters) - 1 < voters_min:
                    if not self.answers_lost:
                        self.wrong("below full replication")
                    return "too few voters"
                if subject in group.voters - lost and group.voters & lost:
                    if kind is MemberChange.REMOVE:
                        return "another voter does not keep up"
                    if 2 * len(group.voters & lost) >= len(group.voters) - 1:
                        return "too few voters keep up"
                self._check_not_awaited(group, subject)
                group.voters.discard(subject)
                group.learners.discard(subject)
                group.filled.discard(subject)
                if group.preferred == subject:
                    group.preferred = b""
                self.on_change("is out", copyset, subject)
            case MemberChange.PREFER if group.preferred != subject:
                if subject not in members:
                    self.wrong("who is no member is to lead")
                    return "it is no member"
                group.preferred = subject
            case _:
                return ""
        group.changed()
        return ""

    async def remove_replica(
        self, address: str, store: bytes, copyset: int, index: int, term: int
    ) -> None:
        await self._reach(store)
        group = self.groups[copyset]
        if index == term == FINAL:
            if copyset >> 32 not in self.deleted_pools:
                self.wrong("R1: a replica goes with a pool that was not deleted")
            self.replicas[store].discard(copyset)
            return
        if store in group.past.get(index, group.past[1]):
            self.wrong("R1: a replica goes by a configuration that has it")
        if store in group.voters | group.learners:
            raise UnreachableError("a later configuration has it")
        self.replicas[store].discard(copyset)
        group.abandoned.discard(store)
        # One that comes late, for an earlier replica, takes the new one, too: it joins again later.
        if self._joined.get((store, copyset), 0) < index:
            self._joined.pop((store, copyset), None)

    async def transfer_leader(
        self, address: str, store: bytes, copyset: int, to: bytes
    ) -> tuple[bool, bytes | None]:
        await self._reach(store)
        group = self.groups[copyset]
        if group.leader != store:
            return False, group.leader or None
        if to not in group.voters:
            self.wrong("leadership is to go to who has no vote")
            return False, store
        self.heirs.setdefault(copyset, []).append(to)
        self.hand_over(copyset, to)
        return True, None

    def hand_over(self, copyset: int, to: bytes) -> None:
        """Like a real leader, it hands over only to a voter that answers."""
        group = self.groups[copyset]
        if to in group.voters - self.dead - self.apart and copyset in self.replicas[to]:
            group.leader = to
            self.on_change("leads", copyset, to)

    async def set_limits(self, address: str, store: bytes, rate: int, at_once: int) -> None:
        await self._reach(store)
        self.limits[store] = (rate, at_once)

    async def write_off(
        self,
        address: str,
        store: bytes,
        copyset: int,
        step: WriteOffStep,
        lost: tuple[bytes, ...],
        term: int,
    ) -> Survivor:
        await self._reach(store)
        group = self.groups[copyset]
        if group.blocked_since is not None or store in group.abandoned:
            return await self._write_off_blocked(copyset, store, step, lost, term)
        index, _ = self.log_of(copyset, store)
        left = group.voters - set(lost)
        leads = group.leader == store and 2 * len(left) > len(group.voters)
        why = "" if store in group.voters else "it has no vote yet"
        if step is WriteOffStep.LEAD and not leads:
            if why or index != max(self.log_of(copyset, s)[0] for s in left):
                self.wrong("a survivor leads that must not")
            if 2 * len(left - group.damaged) > len(group.voters):
                why = "a majority is left"
            else:
                group.damaged.clear()
                group.voters, group.learners, group.leader = left, set(), store
                group.changed()
                self.untold.add(copyset)
        if step is WriteOffStep.ADMIT and copyset in self.untold:
            self.wrong("R12: clients before the fences")
        await self._back()
        return Survivor(leads, 1, index, why, damaged=store in group.damaged, term=group.term)

    async def _write_off_blocked(
        self, copyset: int, store: bytes, step: WriteOffStep, lost: tuple[bytes, ...], term: int
    ) -> Survivor:
        group = self.groups[copyset]
        is_leader, is_whole = store == group.leader, store in group.voters - group.syncing
        answer = Survivor(
            False,
            last_term=1,
            last_index=1 + is_leader,
            why="" if is_whole else "its replica is not whole",
            has_content=is_whole,
            damaged=store in group.damaged,
            contradicted=store in group.abandoned,
            term=group.terms.get(store, group.term),
        )
        if step is WriteOffStep.ABANDON:
            self._check_not_awaited(group, store)
            group.abandoned.add(store)
            group.terms[store] = answer.term
        if step is WriteOffStep.LEAD_ALONE:
            if not is_leader or group.voters - {store, *lost} - group.abandoned:
                self.wrong("R21: a replica leads alone that must not")
            group.voters, group.learners, group.syncing = {store}, set(), set()
            group.term, group.blocked_since = term, None
            group.changed()
            self.untold.add(copyset)
        await self._back()
        return answer

    async def layer_serials(self, store: Any, copyset: int) -> dict[int, int]:
        return {}

    async def describe_copyset(self, store: Any, copyset: int) -> Contents:
        return Contents()

    def log_of(self, copyset: int, store: bytes) -> tuple[int, bytes]:
        """How good it is."""
        return (copyset + store[0]) % 3, store

    async def fence_volume(
        self,
        address: str,
        store: bytes,
        volume: int,
        fence: tuple[int, int, tuple[int, ...]],
        copysets: list[int],
    ) -> CopysetOutcome:
        await self._reach(store)
        led = self._led(store, copysets)
        self.fences.fence(volume, Fence(*fence), led)
        self.untold.difference_update(led)
        await self._back()
        return CopysetOutcome(led, ())

    async def delete_volume(
        self, address: str, store: bytes, volume: int, copysets: list[int]
    ) -> CopysetOutcome:
        return await self.delete_volumes(address, store, [volume], copysets)

    async def delete_volumes(
        self, address: str, store: bytes, volumes: list[int], copysets: list[int]
    ) -> CopysetOutcome:
        await self._reach(store)
        led = self._led(store, copysets)
        for volume in volumes:
            if not self.is_deleted(volume):
                self.wrong(f"volume {volume} is to go and was not deleted")
            self.fences.delete(volume, led)
        await self._back()
        return CopysetOutcome(led, ())

    def _led(self, store: bytes, copysets: list[int]) -> tuple[int, ...]:
        groups = self.groups
        formed = (c for c in copysets if c in groups)
        return tuple(c for c in formed if groups[c].leader == store and self.majority(groups[c]))

    async def set_peers(
        self, address: str, store: bytes, version: int, peers: list[tuple[bytes, str]]
    ) -> None:
        await self._reach(store)
        self.peers[store] = max(version, self.peers.get(store, 0))

    # --- Time passes ----------------------------------------------------------------------------

    def majority(self, group: Group) -> bool:
        there = group.voters - self.dead - self.apart - self.failed.keys()
        return 2 * len(there - group.damaged) > len(group.voters)

    def elect(self) -> None:
        for copyset, group in self.groups.items():
            if not group.voters & (self.dead | self.failed.keys()):
                group.damaged.clear()  # everybody has voted
            there = group.voters - self.dead - self.apart - self.failed.keys()
            able = {store for store in there if copyset in self.replicas[store]}
            if not self.majority(group):
                group.leader = b""
            elif group.leader not in able:
                group.leader = min(able, default=b"")

    def fill(self) -> None:
        for copyset, group in self.groups.items():
            for store in (
                () if self.slow_fills else group.learners - self.lazy - self.apart - self.dead
            ):
                if group.leader and copyset in self.replicas[store]:
                    group.filled.add(store)

    def report(self, store: bytes) -> pb.StoreReport:
        report = pb.StoreReport(failure=self.failed.get(store, ""))
        report.usage.capacity_bytes = 100 * GIB
        report.usage.used_bytes = GIB * len(self.replicas[store])
        for copyset in sorted(self.replicas[store]):
            group = self.groups[copyset]
            replica = report.replicas.add(copyset_id=copyset, term=group.term, used_bytes=GIB)
            replica.damaged, replica.applied_index = store in group.damaged, 1
            replica.role = pb.REPLICA_ROLE_FOLLOWER
            replica.leader_store_id = b"" if store in self.apart else group.leader
            if store in group.learners and store not in group.filled:
                replica.role = pb.REPLICA_ROLE_SYNCING
                replica.sync_bytes_done, replica.sync_bytes_total = GIB // 4, GIB
            if store in group.syncing:
                replica.role = pb.REPLICA_ROLE_SYNCING
            if group.leader == store and store not in self.failed:
                replica.role = pb.REPLICA_ROLE_LEADER
                if group.blocked_since is not None:
                    replica.blocked_ms = int(1000 * (clock.monotonic() - group.blocked_since))
                if group.awaited:
                    report.unreadable.add(copyset_id=copyset, awaited_store_ids=group.awaited)
                replica.config_index, replica.config_committed = group.index, True
                for peer in sorted((group.voters | group.learners) - {store}):
                    unfilled = peer in group.learners and peer not in group.filled
                    learns = peer in group.learners
                    role = pb.MEMBER_ROLE_LEARNER if learns else pb.MEMBER_ROLE_VOTER
                    active = peer not in self.apart
                    replica.peers.add(store_id=peer, active=active, syncing=unfilled, role=role)
        return report


class Network:
    """The way to them, on which an order may come a second time."""

    def __init__(self, world: World) -> None:
        self._world = world

    def __getattr__(self, name: str) -> Any:
        async def send(*arguments: Any, **named: Any) -> Any:
            order = partial(getattr(self._world, name), *arguments, **named)
            if self._world.rng.random() < self._world.again:
                self._world.repeat(order)
            return await order()

        return send


class Setup:
    """One metaserver (or several) over a world of chunkservers."""

    def __init__(
        self, group: Any, count: int, copysets: int, metaservers: int = 1, hosts: str = ""
    ) -> None:
        """`hosts` has a letter for each store. The pool then keeps replicas on different ones."""
        self.group, self.hosts = group, hosts
        self.world = World([bytes([n + 1]) * 16 for n in range(count)])
        self.replicators: list[Replicator] = []
        self.recoveries: list[Recovery] = []
        self.healths: list[Health] = []
        self.write_offs: list[WriteOffs] = []
        self.stop = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._requests = itertools.count(1)
        self._numbers = itertools.count(1)
        self._held: dict[bytes, tuple[int, dict[int, pb.ReplicaReport]]] = {}  # last reports
        self.copysets = copysets
        for number in range(metaservers):
            node = group.node(bytes([0xA0 + number]) * 16)
            replicator = Replicator(node, {})
            health = Health(gone_after_seconds=20.0)
            network: Any = Network(self.world)
            settings = RecoverySettings(
                Limits(
                    syncs_per_store_max=2, moves_max=8, fill_patience_seconds=15.0, bar_seconds=60.0
                )
            )
            made = Recovery(replicator, network, health, settings)

            async def begin(health: Health = health, replicator: Replicator = replicator) -> None:
                health.reset(silences=replicator.state.silences.values())

            write_offs = WriteOffs(
                replicator, network, health, LostLayers(replicator, network, network)
            )
            duties = [*basic_duties(replicator, network, health), Silences(replicator, health).note]
            replicator.duties = [begin, *duties, *made.all(), write_offs.carry_on]
            replicator.duties.append(write_offs.begin_lossless)
            self.write_offs.append(write_offs)
            self.replicators.append(replicator)
            self.recoveries.append(made)
            self.healths.append(health)

    async def start(self) -> None:
        for replicator in self.replicators:
            replicator.start()
            self._tasks.append(asyncio.create_task(replicator.run(self.stop)))
        self.lead(0)
        await self.run_until(lambda: self.leader.is_serving)
        for number, store in enumerate(self.world.stores):
            await self.register(store, self.hosts[number] if self.hosts else f"s{number}")
        rows = tuple(
            tuple((index + replica) % len(self.world.stores) for replica in range(VOTERS))
            for index in range(self.copysets)
        )
        await self.leader.submit(
            CreatePool(
                b"p" * 16,
                1,
                "default",
                VOTERS,
                FailureDomain.SERVER if self.hosts else FailureDomain.CHUNKSERVER,
                tuple(self.world.stores),
                rows,
            )
        )
        self.world.table = lambda copyset: self.state.members_of(self.state.copysets[copyset])
        self.world.counts, self.world.domain = self._counts, self._domain
        self.world.source = lambda copyset: getattr(self.state.moves.get(copyset), "source", b"")
        self.world.is_deleted = lambda volume: any(
            volume not in each.state.volumes for each in self.replicators
        )
        await self.run_until(lambda: not self.state.pools[1].unformed)
        self._tasks.append(asyncio.create_task(self._beat()))

    async def register(self, store: bytes, host: str) -> None:
        address = f"10.0.0.{store[0]}:1"
        await self.leader.submit(
            RegisterChunkserver(store, address, "a:1", "", "z", host, 100 * GIB, 1)
        )

    def _domain(self, store: bytes) -> object:
        known, pool = self.state.chunkservers[store], self.state.pools.get(1)
        by_host = pool and pool.failure_domain is FailureDomain.SERVER
        return None if known.is_removed else known.server if by_host else store

    def hosts_of(self, copyset: int) -> str:
        """Of its voters, in order."""
        stores = self.state.chunkservers
        return "".join(sorted(stores[each].server for each in self.world.groups[copyset].voters))

    def _counts(self, copyset: int) -> tuple[int, int]:
        count, move = len(self.state.copysets[copyset].replicas), self.state.moves.get(copyset)
        return count, count + (bool(move.target) - bool(move.source) if move else 0)

    def lead(self, number: int) -> None:
        self.number = number
        self.group.elect(self.group.nodes[number])

    @property
    def leader(self) -> Replicator:
        return self.replicators[self.number]

    @property
    def state(self) -> Any:
        return self.leader.state

    @property
    def journal(self) -> Journal:
        return self.recoveries[self.number].journal

    async def _beat(self) -> None:
        while True:
            self.world.elect()
            self.world.fill()
            if self.leader.is_serving:
                self.world.fences.check(self.state)
            for copyset, group in self.world.groups.items():
                if not self.leader.is_serving or group.blocked_since is not None:
                    continue
                if not group.voters <= set(self.world.table(copyset)):
                    self.world.wrong("a voter is not in the table of clients")
            for store in self.world.stores:
                if store not in self.world.dead | self.world.mute:
                    self.hear(store)
            await asyncio.sleep(1.0)

    def hear(self, store: bytes) -> None:
        """What differs from what the leader holds, or all if it does not hold that."""
        health, report = self.healths[self.number], self.world.report(store)
        version = self.world.peers.get(store, 0)
        replicas = {replica.copyset_id: replica for replica in report.replicas}
        since, before = self._held.pop(store, (0, {}))
        del report.replicas[:]
        report.replicas.extend(r for c, r in replicas.items() if before.get(c) != r)
        order = ReportOrder(next(self._numbers), since, tuple(before.keys() - replicas.keys()))
        if health.record(store, 1, version, report, 1, "host", order) == order.number:
            self._held[store] = order.number, replicas
            for copyset, heir in health.hand_overs(store, self.state.copysets):
                self.world.hand_over(copyset, heir)
        else:
            self.hear(store)

    async def run_until(self, condition: Any, explain: Any = None) -> None:
        """Fails as soon as the model sees a violation."""

        def holds() -> bool:
            if condition():
                return True
            assert not self.world.violations, self.world.violations
            return False

        await eventually_async(holds, seconds=1800, pause_seconds=0.25, explain=explain)

    async def drain(self, store: bytes, drain: bool = True) -> None:
        request_id = next(self._requests).to_bytes(16, "big")
        await self.leader.submit(DrainChunkserver(request_id, store, drain))

    def held(self, store: bytes) -> int:
        return sum(store in copyset.replicas for copyset in self.state.copysets.values())

    def settled(self) -> bool:
        """All is whole, and those lead who are to."""
        return self.is_whole() and all(
            copyset.preference_told
            and self.world.groups[copyset.copyset_id].preferred == copyset.preferred_leader
            for copyset in self.state.copysets.values()
        )

    def is_whole(self) -> bool:
        """Table and configurations agree, nothing is under way, nothing is left over."""
        state, world = self.state, self.world
        return not state.moves and all(
            world.groups[c.copyset_id].voters == set(c.replicas)
            and not world.groups[c.copyset_id].learners
            and all(
                (store in c.replicas) == (c.copyset_id in world.replicas[store])
                for store in world.stores
                if store not in world.dead
            )
            for c in state.copysets.values()
        )

    async def close(self) -> None:
        self.stop.set()
        for task in self._tasks[len(self.replicators) :]:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for replicator in self.replicators:
            await replicator.close()
        assert not self.world.violations, self.world.violations
