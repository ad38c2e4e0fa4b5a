"""Decides what the drains of nodes may evict, and which proposed stops must wait for a drain.

A drain repeats a refused eviction by the Pod's name. If a server on another node had that name by
then, its budget would hold the drain up for ever. So a Pod on a node that is being drained is first
made evictable, and is deleted only after the drain has had its time to evict it.

`held` is always the set of nodes whose servers a replacement still needs. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import dataclass

from kube_operator.objects import node_of
from kube_operator.places import Place
from kube_operator.servers.plan import Do, Offer, Step, Stop
from kube_operator.servers.snapshot import Snapshot
from kube_operator.servers.timers import Timers

EVICTION_SECONDS = 15.0  # kubectl repeats an eviction every 5 s, the cluster autoscaler every 10 s
_STRANDED_SECONDS = 60.0  # for which an evicted server stays away while its drain cannot go on


@dataclass(frozen=True, slots=True)
class Permits:
    """Which servers a drain may evict. `Plan` explains the fields."""

    evictable: Set[str]
    offers: Sequence[Offer]
    may_open: bool = False


def due_stops(seen: Snapshot, timers: Timers, proposed: Sequence[Stop]) -> list[Stop]:
    """The proposals that the executor may carry out now."""
    awaited = _awaiting_eviction(seen, timers)
    # A running server is exempt from the budget only while its drain has the turn.
    drain_has_turn = any(place.is_exempt and place.has_started for place in awaited)
    due = []
    for stop in proposed:
        frees_name_too_early = any(place in awaited for place in stop.freed)
        needs_drains_turn = bool(stop.serving) and drain_has_turn
        if not (frees_name_too_early or needs_drains_turn):
            due.append(stop)
    return due


def _awaiting_eviction(seen: Snapshot, timers: Timers) -> list[Place]:
    """The servers on nodes that are being drained, until the drain has had its time for them."""
    awaited = []
    for place in _being_drained(seen):
        if not place.is_evictable or timers.seconds(place.name, "evictable") < EVICTION_SECONDS:
            awaited.append(place)
    return awaited


def _being_drained(seen: Snapshot) -> list[Place]:
    return [place for place in seen.places if place.node in seen.evicting]


def _places_on(seen: Snapshot, node: str) -> list[Place]:
    return [place for place in seen.places if place.node == node]


def permits(
    seen: Snapshot, proposed: Sequence[Stop], held: Set[str], *, is_moving: bool
) -> Permits:
    """`is_moving` says that a replacement is on its way, or that a drain guard is starting."""
    evictable = _evictable_without_turn(seen, proposed, held)
    offers = _offers_before_stops(seen, proposed, held, is_moving=is_moving)
    if is_moving:
        return Permits(evictable, offers)  # A drain gets only the Pods that stop anyway.
    if not seen.leader:
        return Permits(evictable | _evictable_without_leader(seen, held), offers)
    may_open = not (offers or held or _must_stay_closed(seen))
    return Permits(evictable, offers + _offers_of_whole_nodes(seen, held), may_open)


def _evictable_without_turn(seen: Snapshot, proposed: Sequence[Stop], held: Set[str]) -> set[str]:
    """A server needs no turn if it has not started, or if its proposed stop needs none."""
    drained = _being_drained(seen)
    names = {place.name for place in drained if not place.has_started and place.node not in held}
    for stop in proposed:
        without_turn = [place for place in stop.freed if place not in stop.serving]
        names |= {place.name for place in without_turn if place in drained}
    return names


def _offers_before_stops(
    seen: Snapshot, proposed: Sequence[Stop], held: Set[str], *, is_moving: bool
) -> list[Offer]:
    """Offers the drain each serving server that the operator wants to stop on a drained node. The
    other servers of that node leave in the same turn, unless they have to wait for a move.
    """
    drained, offers = _being_drained(seen), []
    for stop in proposed:
        serving = [place for place in stop.freed if place in drained and place in stop.serving]
        if not serving:
            continue
        node = serving[0].node
        must_others_stay = is_moving or node in held
        offers.append(Offer(stop.subject, serving if must_others_stay else _places_on(seen, node)))
    return offers


def _offers_of_whole_nodes(seen: Snapshot, held: Set[str]) -> list[Offer]:
    """A drain that has begun comes first, and then the one that has the turn."""
    begun = _nodes_with_stopped_server(seen)
    with_turn = {place.node for place in seen.places if place.is_exempt}

    def rank(node: str) -> tuple[bool, bool, str]:
        return node not in begun, node not in with_turn, node

    offers = []
    for node in sorted(seen.evicting - held, key=rank):
        places = _places_on(seen, node)
        if any(place.has_started for place in places):
            offers.append(Offer(node, places))
    return offers


def _evictable_without_leader(seen: Snapshot, held: Set[str]) -> set[str]:
    """A drain that has taken the metaservers' majority leaves no leader that could grant it a turn.
    It may finish without one if the servers on all other nodes are ready.
    """
    names: set[str] = set()
    for node in (seen.evicting - held) & _nodes_with_stopped_server(seen):
        places = _places_on(seen, node)
        metaservers = [place for place in places if place.is_metaserver]
        takes_majority = 2 * len(metaservers) >= seen.metaserver_count
        others = [place for place in seen.places if place.pod and place.node != node]
        if takes_majority and all(place.is_ready for place in others):
            names |= {place.name for place in places}
    return names


def _nodes_with_stopped_server(seen: Snapshot) -> set[str]:
    """If such a node is being drained, its drain counts as begun."""
    return {place.node for place in seen.places if not place.has_started}


def _must_stay_closed(seen: Snapshot) -> bool:
    """Whether the budget is closed in advance, because an eviction follows its cordon or taint
    faster than the operator can judge it.
    """
    has_heir = any(place.heir_of for place in seen.places)
    has_unready_server = any(place.pod and not place.is_ready for place in seen.places)
    if seen.at_stake or has_heir or has_unready_server:
        return True
    managers = {seen.manager_of(place) for place in seen.places} - {""}
    if seen.replace_after_seconds is None or not managers:
        return False  # No server would be moved ahead of its eviction.
    if managers == {"AKS"}:
        return False  # AKS begins no upgrade while a budget is closed.
    # Among several cordoned nodes, only the first eviction shows which one is being drained.
    return len(seen.evicting) < 2


def bring_back(seen: Snapshot, timers: Timers, held: Set[str], evictable: Set[str]) -> list[Step]:
    """The scheduler returns no evicted Pod to a cordoned node. But its data may have to be copied,
    or another node may have failed in mid-drain, so that the drain waits for this very server.
    """
    stuck = _nodes_with_stuck_drain(seen, evictable)
    steps = []
    for place in _being_drained(seen):
        is_unscheduled = place.pod and not node_of(place.pod) and not place.is_gated
        if not (place.is_local and is_unscheduled):
            continue
        stranded_seconds = timers.seconds(place.name, "stranded") if place.node in stuck else 0
        has_replicas = any(store.assigned_count for store in seen.stores_of(place))
        if stranded_seconds >= _STRANDED_SECONDS or (has_replicas and place.node in held):
            steps.append(Step(Do.BRING_BACK, place))
    return steps


def _nodes_with_stuck_drain(seen: Snapshot, evictable: Set[str]) -> set[str]:
    """The nodes with a server that needs a turn, which was refused or which no leader can grant."""
    running = [place for place in seen.places if place.has_started]
    needing_turn = {place.node for place in running if place.name not in evictable}
    return {node for node in needing_turn if node in seen.refusals or not seen.leader}
