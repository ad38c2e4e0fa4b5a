"""The one rule for the question "may these replicas go?" (R21): `Evidence.verdict`.

An acknowledged write may be on no more than a majority of a copyset's voters, and a sector that
the others cannot read may be on any one member. Moves, the clean-up of strays, the removal of a
chunkserver, a forced reconfiguration and `curve health` all ask here. Pure; with frozen tables and
heartbeats, any thread may use it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Set
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property

from curve_py.proto import common_pb2 as pb
from metaserver.domain.health_view import StoreState
from metaserver.domain.state import MetaState
from metaserver.domain.tables import Tables
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.records import FORCED_TERMS, MoveStep
from metaserver.service.health import Health, Heard

STARVED_MS = 30_000  # a shorter block may end by itself, as when a checkpoint frees space


class Standing(Enum):
    """What is known of a replica."""

    WHOLE = auto()  # it has all that it has acknowledged
    UNKNOWN = auto()  # its store is not up, or has not reported it yet
    FILLING = auto()
    DAMAGED = auto()  # it votes, but may have lost writes (R3, R19)
    GONE = auto()  # its store was removed, or reverted to a time before the replica


class Verdict(Enum):
    """What it takes to give some replicas up."""

    FREE = auto()  # nothing: Curve may do it by itself
    ORDER = auto()  # an operator's command: no known data is lost, but copies of it are
    CONSENT = auto()  # `--accept-loss`: they may have the only copy of acknowledged data


@dataclass(frozen=True)
class Evidence:
    """The tables and the chunkservers' reports at one moment."""

    tables: Tables | MetaState
    heard: Heard
    reverted: Mapping[bytes, frozenset[int]]  # as in Health

    @classmethod
    def live(cls, state: MetaState, health: Health) -> Evidence:
        """Good until the next await."""
        return cls(state, health.live(), health.reverted)

    @classmethod
    def frozen(cls, tables: Tables, health: Health) -> Evidence:
        return cls(tables, health.heard(), dict(health.reverted))

    def standing(self, copyset: Copyset, store_id: bytes) -> Standing:
        if self.tables.chunkservers[store_id].is_removed:
            return Standing.GONE
        report = self.heard.report_of(store_id, copyset.copyset_id)
        if store_id in self.reverted or (report is not None and report.damaged):
            return Standing.DAMAGED
        if self.heard.state_of(store_id) is not StoreState.UP:
            return Standing.UNKNOWN
        if report is None:
            was_formed = store_id not in self._unformed(copyset)
            has_lost_it = was_formed and self.heard.heartbeats[store_id].report.reverted_at_ms
            return Standing.GONE if has_lost_it else Standing.UNKNOWN
        return Standing.FILLING if report.role == pb.REPLICA_ROLE_SYNCING else Standing.WHOLE

    def members(self, copyset: Copyset, *standings: Standing) -> set[bytes]:
        """All possible voters, or those with one of these standings."""
        voters = set[bytes]().union(*self._electorates(copyset))
        return {s for s in voters if not standings or self.standing(copyset, s) in standings}

    def may_lose(self, copyset: Copyset, without: Set[bytes]) -> bool:
        """Whether these replicas may be the only ones with an acknowledged write."""
        return any(2 * len(without & each) > len(each) for each in self._electorates(copyset))

    def is_endangered(self, copyset: Copyset) -> bool:
        """Writes may be lost, even if every silent store returns."""
        return self.may_lose(copyset, self.members(copyset, Standing.DAMAGED, Standing.GONE))

    def has_all_writes(self, copyset: Copyset, without: Set[bytes] = frozenset()) -> bool:
        """The other replicas that are whole and up are certain to have every acknowledged write."""
        whole = self.members(copyset, Standing.WHOLE) - without
        return not self.may_lose(copyset, self.members(copyset) - whole)

    def discarded_by(self, store_ids: Set[bytes]) -> list[int]:
        """The copysets that may lose acknowledged writes if these stores are given up."""
        return [
            copyset_id
            for copyset_id, copyset in self.tables.copysets.items()
            if self.verdict(copyset, store_ids) is Verdict.CONSENT
        ]

    def verdict(
        self, copyset: Copyset, store_ids: Set[bytes], *, keeps_writes: bool = False
    ) -> Verdict:
        """The rule. The stores may be voters, learners or no members any more.

        `keeps_writes`: the step itself keeps a majority with every write, and deletes no other
        history. That is so whenever the copyset's leader commits the removal.
        """
        if not store_ids.isdisjoint(self._awaited.get(copyset.copyset_id, ())):
            return Verdict.CONSENT
        if keeps_writes:
            return Verdict.FREE
        if any(self._has_forked(store_id, copyset.copyset_id) for store_id in store_ids):
            return Verdict.CONSENT
        if store_ids.isdisjoint(self.members(copyset)):
            return Verdict.FREE
        is_led_by_another = self.leader_of(copyset) not in (None, *store_ids)
        if not (is_led_by_another or self.has_all_writes(copyset, store_ids)):
            return Verdict.CONSENT
        # A backfill overwrites in place, so its target still has most sectors.
        with_content = self.members(copyset, Standing.WHOLE, Standing.DAMAGED, Standing.FILLING)
        return Verdict.FREE if store_ids.isdisjoint(with_content) else Verdict.ORDER

    def is_lost_with(self, copyset: Copyset, store_id: bytes) -> bool:
        """Whether no returning store could undo the loss if this one is given up with consent."""
        lacking = self.members(copyset, Standing.DAMAGED, Standing.GONE) | {store_id}
        return (
            self.holds(copyset, {store_id})
            or self._has_forked(store_id, copyset.copyset_id)
            or self.may_lose(copyset, lacking)
        )

    def keeps_snapshots(self, copyset: Copyset, without: Set[bytes] = frozenset()) -> bool:
        """Whether the other replicas lack at most the end of one log. A snapshot is then whole
        unless its cut is lost, which makes it damaged (replicas/lost_layers.py).
        """
        left = self.members(copyset) - self.members(copyset, Standing.GONE) - without
        return (
            bool(left)
            and left <= self.members(copyset, Standing.WHOLE, Standing.DAMAGED)
            and copyset.copyset_id not in self.contradicted
            and not self.holds(copyset, self.members(copyset))
        )

    def holds(self, copyset: Copyset, store_ids: Set[bytes]) -> bool:
        """Whether the rule stops even a step that keeps every write, such as a move."""
        return self.verdict(copyset, store_ids, keeps_writes=True) is not Verdict.FREE

    def leader_of(self, copyset: Copyset) -> bytes | None:
        leader = self.heard.leader_of(copyset.copyset_id)
        return leader[1] if leader and leader[1] not in self.reverted else None

    def cannot_elect(self, copyset: Copyset) -> bool:
        """Its replicas may never elect a leader by themselves, even if silent stores return."""
        unable = self.members(copyset, Standing.DAMAGED, Standing.GONE)
        if not self.members(copyset, Standing.UNKNOWN):  # no store could bring a leader back
            unable |= self.members(copyset, Standing.FILLING)
        if not self.members(copyset, Standing.GONE):
            return self.is_endangered(copyset) or unable == self.members(copyset)
        return any(2 * len(unable & each) >= len(each) for each in self._electorates(copyset))

    def can_go_on(self, copyset: Copyset) -> bool:
        """A forced reconfiguration would lose nothing, as when one of two replicas is left."""
        if copyset.copyset_id in self.contradicted or self.holds(copyset, self.members(copyset)):
            return False
        if self.starved_leader(copyset):  # it has every committed entry, unless it was deposed
            return not self.is_endangered(copyset)
        return self.has_all_writes(copyset)

    def blocked_report(self, copyset: Copyset, least_ms: int) -> pb.ReplicaReport | None:
        """Its leader's, if the log has lacked a majority with space for so long (R8)."""
        leader = self.leader_of(copyset)
        report = self.heard.report_of(leader, copyset.copyset_id) if leader else None
        return report if report and report.blocked_ms >= least_ms else None

    def starved_leader(self, copyset: Copyset) -> bytes | None:
        """Its leader, if the log stays blocked and no returning store can end that."""
        leader = self.leader_of(copyset)
        is_starved = (
            self.blocked_report(copyset, STARVED_MS)
            and leader in self.members(copyset, Standing.WHOLE)
            and self.members(copyset, Standing.GONE)
            and not self.members(copyset, Standing.UNKNOWN)
        )
        return leader if is_starved else None

    def can_go_on_unasked(self, copyset: Copyset) -> bool:
        """Its forced reconfiguration needs no operator. A leader would go on alone."""
        leader = self.leader_of(copyset)
        others = self.members(copyset) - {leader} if leader else set()
        return self.can_go_on(copyset) and self.verdict(copyset, others) is Verdict.FREE

    def is_led_unforced(self, copyset: Copyset) -> bool:
        """It has a leader that needs no forced reconfiguration, and does not come from one."""
        return not (
            self.leader_of(copyset) is None
            or self._is_stuck(copyset)
            or self.is_endangered(copyset)
            or (self.cannot_elect(copyset) and self.has_all_writes(copyset))
        )

    def may_be_whole(self, copyset: Copyset) -> bool:
        """A silent store may still bring every write back, so it is too early to accept a loss."""
        return bool(self.members(copyset, Standing.UNKNOWN)) and not (
            self.is_endangered(copyset) or copyset.copyset_id in self.contradicted
        )

    def stuck(self) -> Iterator[Copyset]:
        """The copysets that need a forced reconfiguration."""
        return filter(self._is_stuck, self.tables.copysets.values())

    def _is_stuck(self, copyset: Copyset) -> bool:
        if copyset.copyset_id in self._certainly_stuck:
            return True
        if self.leader_of(copyset):
            return self.starved_leader(copyset) is not None
        return self.cannot_elect(copyset)

    @cached_property
    def _certainly_stuck(self) -> set[int]:
        return set(self.contradicted).union(*self.reverted.values())

    @cached_property
    def contradicted(self) -> dict[int, set[bytes]]:
        """By copyset: the stores that keep another history, which no operator has given up yet."""
        found: dict[int, set[bytes]] = {}
        for store_id, heartbeat in self.heard.heartbeats.items():
            for copyset_id, report in heartbeat.replicas.items():
                if report.contradicted and self._has_forked(store_id, copyset_id):
                    found.setdefault(copyset_id, set()).add(store_id)
        return found

    def _has_forked(self, store_id: bytes, copyset_id: int) -> bool:
        report = self.heard.report_of(store_id, copyset_id)
        copyset = self.tables.copysets.get(copyset_id)
        if report is None or not report.contradicted or copyset is None:
            return False
        term, _ = self.heard.leaders.get(copyset_id, (0, b""))
        return store_id in copyset.replicas or term < report.term + FORCED_TERMS

    @cached_property
    def _awaited(self) -> dict[int, set[bytes]]:
        """By copyset: the replicas that may have a sector which the others cannot read (R11)."""
        found: dict[int, set[bytes]] = {}
        stores = self.tables.chunkservers
        for reporter, each in self.heard.unreadable():
            copyset = self.tables.copysets.get(each.copyset_id)
            if copyset and reporter in self.members(copyset):
                found.setdefault(each.copyset_id, set()).update(
                    store_id
                    for store_id in each.awaited_store_ids
                    if store_id in stores and self.standing(copyset, store_id) is not Standing.GONE
                )
        return found

    def _electorates(self, copyset: Copyset) -> Iterator[frozenset[bytes]]:
        """During a move, only the copyset itself knows which of these are its voters."""
        replicas = frozenset(copyset.replicas)
        yield replicas
        widest = replicas
        if move := self.tables.moves.get(copyset.copyset_id):
            widest = replicas | {move.target} if move.listed else replicas
            yield widest
            if move.step is MoveStep.REMOVE:
                yield widest - {move.source}
        if copyset.doubted:  # any of them may have gone on alone (R28)
            yield from (frozenset({each}) for each in widest)

    def _unformed(self, copyset: Copyset) -> tuple[bytes, ...]:
        return self.tables.pools[copyset.copyset_id >> 32].unformed_for(copyset.copyset_id)
