"""From heartbeats to what the scheduler sees, and what is left over on stores.

Pure; looks at what does not change any more, so it may run off the loop. Of copysets only those are
looked at that somebody asks for: there may be a hundred thousand.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from curve_py.base.disk_faults import describe_fault
from curve_py.proto import common_pb2 as pb
from curve_py.rules.space import kept_bytes
from metaserver.domain.health_view import CopysetView, HealthView, StoreState, StoreView
from metaserver.domain.tables import Tables
from metaserver.features.pools.records import Copyset
from metaserver.features.replicas.records import Move, MoveReason, MoveStep
from metaserver.service.health import TARGET_PATIENCE_SECONDS, Heard, Heartbeat
from metaserver.service.losses import Evidence

# A member of copysets only where its data was lost, or a pool was being made while it went.
_REMOVED = StoreView(StoreState.GONE, "was removed")
# As the index and term of a Leftover: no configuration is later, so the replica cannot refuse.
FINAL = 2**64 - 1


@dataclass(frozen=True, slots=True)
class Leftover:
    """A replica on a store that is no member of its copyset."""

    store_id: bytes
    copyset_id: int
    config_index: int  # of a committed configuration without it; 0: that of genesis
    leader_term: int  # of the leader that has said so


def assess(
    tables: Tables, heard: Heard, still_seconds: Mapping[int, float] | None = None
) -> HealthView:
    """`still_seconds`: of fill_watch.py; matters to the scheduler only."""
    stores = {
        store_id: _REMOVED if chunkserver.is_removed else _store_view(tables, heard, store_id)
        for store_id, chunkserver in tables.chunkservers.items()
    }
    copysets = _CopysetViews(tables, heard, stores)
    filled = {
        move.copyset_id: _bytes_there(heard, move)
        for move in tables.moves.values()
        if move.step is not MoveStep.CANCEL
    }
    taken = {
        move.copyset_id: report.used_bytes
        for move in tables.moves.values()
        if (report := heard.report_of(move.target, move.copyset_id))
    }
    return HealthView(stores, copysets, filled, still_seconds or {}, taken)


class _CopysetViews(Mapping[int, CopysetView]):
    """Each is made when it is asked for."""

    def __init__(self, tables: Tables, heard: Heard, stores: Mapping[bytes, StoreView]) -> None:
        self._copysets = tables.copysets
        self._evidence = Evidence(tables, heard, {})
        self._up = frozenset(s for s, view in stores.items() if view.state is StoreState.UP)
        self._made: dict[int, CopysetView] = {}

    def __getitem__(self, copyset_id: int) -> CopysetView:
        view = self._made.get(copyset_id)
        if view is None:
            view = _copyset_view(self._evidence, self._copysets[copyset_id], self._up)
            self._made[copyset_id] = view
        return view

    def __iter__(self) -> Iterator[int]:
        return iter(self._copysets)

    def __len__(self) -> int:
        return len(self._copysets)


def is_same(tables: Tables, now: Heard, before: Heard) -> bool:
    """Whether `assess` would give the same view for `now` as for `before`."""
    return (
        now.since == before.since
        and now.lagging == before.lagging
        and now.leaders == before.leaders
        and now.heartbeats.keys() == before.heartbeats.keys()
        and all(
            heartbeat.replicas is before.heartbeats[store_id].replicas
            and heartbeat.incarnation == before.heartbeats[store_id].incarnation
            and heartbeat.report.usage == before.heartbeats[store_id].report.usage
            and heartbeat.report.failure == before.heartbeats[store_id].report.failure
            and heartbeat.report.unfitness == before.heartbeats[store_id].report.unfitness
            and heartbeat.report.unreadable == before.heartbeats[store_id].report.unreadable
            for store_id, heartbeat in now.heartbeats.items()
        )
        and _standing(now, tables.chunkservers) == _standing(before, tables.chunkservers)
    )


def _standing(heard: Heard, stores: Iterable[bytes]) -> list[tuple[StoreState, bool, bool]]:
    return [(heard.state_of(s), is_stalled(heard, s), heard.is_deaf(s)) for s in stores]


def is_stalled(heard: Heard, store_id: bytes) -> bool:
    """Silent for longer than the target of a move may be."""
    patience = min(heard.gone_after_seconds, TARGET_PATIENCE_SECONDS)
    return heard.state_of(store_id) is StoreState.DOWN and heard.silent_seconds(store_id) > patience


def _store_view(tables: Tables, heard: Heard, store_id: bytes) -> StoreView:
    state = heard.state_of(store_id)
    heartbeat = heard.heartbeats.get(store_id)
    stalled = is_stalled(heard, store_id)
    why = ""
    if fault := heard.disk_fault(store_id):
        why = f"is out of service ({describe_fault(fault)})"
    elif state is StoreState.GONE:
        why = f"is gone (silent for more than {heard.gone_after_seconds:g} s)"
    elif state is StoreState.FAILED and heartbeat is not None:
        why = f"has failed ({heartbeat.report.failure.rstrip('.')})"
    elif state is not StoreState.UP:
        why = "is silent"
    if heartbeat is None:
        return StoreView(state, why, stalled)
    usage = heartbeat.report.usage
    used_bytes = usage.used_bytes + usage.reserved_bytes
    returning_bytes = min(used_bytes, _returning_bytes(tables, heartbeat, store_id))
    return StoreView(
        state,
        why,
        stalled,
        usage.capacity_bytes,
        used_bytes - returning_bytes,
        heartbeat.replicas.keys(),
        heard.is_deaf(store_id),
        heartbeat.report.HasField("unfitness"),
        heartbeat.report.disk,
        kept_bytes(usage),
        returning_bytes,
        usage.full,
    )


def _returning_bytes(tables: Tables, heartbeat: Heartbeat, store_id: bytes) -> int:
    """Returns the size of the store's replicas that have moved elsewhere and await removal. The
    store regains that space without another move.
    """
    moves = tables.moves
    return sum(
        heartbeat.replicas[copyset_id].used_bytes
        for copyset_id in heartbeat.replicas.keys() - tables.held[store_id].keys()
        if copyset_id not in moves or moves[copyset_id].target != store_id
    )


def _copyset_view(evidence: Evidence, copyset: Copyset, up: frozenset[bytes]) -> CopysetView:
    heard = evidence.heard
    known = heard.leader_of(copyset.copyset_id)
    leader = known[1] if known else None
    healthy, apart = [], []
    size, contradicted = 0, False
    for store_id in copyset.replicas:
        report = heard.report_of(store_id, copyset.copyset_id) if store_id in up else None
        if report is None:
            continue
        size = max(size, report.used_bytes)
        contradicted |= report.contradicted
        if leader is not None and store_id != leader and _is_apart(heard, store_id, report, leader):
            apart.append(store_id)
        elif store_id != leader and (store_id, copyset.copyset_id) in heard.lagging:
            continue
        elif report.role != pb.REPLICA_ROLE_SYNCING and not report.damaged:
            healthy.append(store_id)
    unheard = None if known else heard.unheard_leader_of(copyset)
    move = evidence.tables.moves.get(copyset.copyset_id)
    members = (*copyset.replicas, move.target) if move else copyset.replicas
    kept = frozenset(store_id for store_id in members if evidence.holds(copyset, {store_id}))
    return CopysetView(
        leader, frozenset(healthy), size, unheard, frozenset(apart), contradicted, kept
    )


def _is_apart(heard: Heard, store_id: bytes, report: pb.ReplicaReport, leader: bytes) -> bool:
    """By the word of both: that of one may be of a bad moment."""
    if report.leader_store_id == leader:
        return False
    leaders = heard.report_of(leader, report.copyset_id)
    return leaders is not None and any(
        peer.store_id == store_id and not peer.active for peer in leaders.peers
    )


def _bytes_there(heard: Heard, move: Move) -> int:
    report = heard.report_of(move.target, move.copyset_id)
    if report is None:
        return 0
    if report.role == pb.REPLICA_ROLE_SYNCING:
        return report.sync_bytes_done
    return 0 if move.reason is MoveReason.RETURN else report.used_bytes  # it had those before


def _up(tables: Tables, heard: Heard) -> Iterator[tuple[bytes, Heartbeat]]:
    """Stores of the cluster that are up, with their last heartbeats."""
    for store_id, heartbeat in heard.heartbeats.items():
        if store_id in tables.chunkservers and heard.state_of(store_id) is StoreState.UP:
            yield store_id, heartbeat


def find_leftovers(tables: Tables, heard: Heard) -> list[Leftover]:
    """Replicas that no table and no move knows, of which a leader has committed that they are out.

    A replica that may be a member by a later configuration refuses to go: an old report does no
    harm. R1: the replicas of a pool go only if its deletion is recorded, not if it is unknown.
    """
    found, evidence = [], Evidence(tables, heard, {})
    for store_id, heartbeat in _up(tables, heard):
        for copyset_id in heartbeat.replicas.keys() - tables.held[store_id].keys():
            move = tables.moves.get(copyset_id)
            if copyset_id >> 32 in tables.deleted_pools:
                found.append(Leftover(store_id, copyset_id, FINAL, FINAL))
            if copyset_id not in tables.copysets or (move is not None and store_id == move.target):
                continue
            report = _settled_without(heard, copyset_id, store_id)
            if report is not None and not evidence.holds(tables.copysets[copyset_id], {store_id}):
                found.append(Leftover(store_id, copyset_id, report.config_index, report.term))
    return found


def find_lost(tables: Tables, heard: Heard) -> dict[tuple[bytes, int], float]:
    """By store and copyset: the store, heard then, is up and has no such replica; another leads it.

    An old report does no harm: what is there is not formed again.
    """
    found = {}
    for store_id, heartbeat in _up(tables, heard):
        for copyset_id in tables.held[store_id].keys() - heartbeat.replicas.keys():
            leader = heard.leader_of(copyset_id)
            move = tables.moves.get(copyset_id)
            if (
                (move is None or store_id != move.leaving)
                and store_id not in tables.unformed_for(copyset_id)
                and leader is not None
                and leader[1] != store_id
            ):
                found[store_id, copyset_id] = heartbeat.received_at
    return found


def find_strays(tables: Tables, heard: Heard) -> dict[tuple[bytes, int], float]:
    """By store and copyset: a learner that no table and no move knows. An order that came late has
    added it, and its leader, heard then, would fill it for ever.

    Voters are never among them: metaservers that came back from an older state have older tables.
    """
    found = {}
    for copyset_id, (_, leader) in heard.leaders.items():
        report = heard.report_of(leader, copyset_id)
        copyset = tables.copysets.get(copyset_id)
        # Of a hundred thousand leaders nearly all have no more peers than they should.
        if report is None or copyset is None or len(report.peers) < len(copyset.replicas):
            continue
        if copyset_id in tables.moves or heard.leader_of(copyset_id) is None:
            continue
        for peer in report.peers:
            if peer.role == pb.MEMBER_ROLE_LEARNER and peer.store_id not in copyset.replicas:
                found[peer.store_id, copyset_id] = heard.heartbeats[leader].received_at
    return found


def _settled_without(heard: Heard, copyset_id: int, store_id: bytes) -> pb.ReplicaReport | None:
    """What the leader reports, if its configuration is committed and does not have the store."""
    leader = heard.leader_of(copyset_id)
    report = heard.report_of(leader[1], copyset_id) if leader else None
    if leader is None or report is None or report.role != pb.REPLICA_ROLE_LEADER:
        return None
    members = {leader[1], *(peer.store_id for peer in report.peers)}
    if not report.config_committed or store_id in members:
        return None
    return report
