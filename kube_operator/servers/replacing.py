"""Proposes which servers are replaced in which order, and which drains must wait for that.

stores.py and successors.py know the next move of one server, and progress.py judges whether it
advances. If a server cannot move, its node may be drained like any other, unless it has the only
copy of some data. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass

from curve_py.rules.health.findings import Finding
from kube_operator.places import Phase, Place
from kube_operator.servers import stores, successors
from kube_operator.servers.plan import Do, Step, Stop
from kube_operator.servers.progress import Move, Progress, judge
from kube_operator.servers.snapshot import Fate, Leader, Snapshot
from kube_operator.servers.timers import Timers


@dataclass(frozen=True, slots=True)
class Replacements:
    """What all replacements need in this pass, and what the operator says about them."""

    steps: Sequence[Step]
    stops: Sequence[Stop]
    held_nodes: Set[str]  # a drain must not evict the servers of these nodes
    homeless: Sequence[Place]  # the servers that find no free node
    moving: Sequence[str]  # a sentence for each replacement that is on its way
    findings: Sequence[Finding]  # one for each replacement that is stuck
    intentions: Mapping[str, str]  # by Pod, for both kinds


@dataclass(frozen=True, slots=True)
class _Decision:
    """What happens to one server."""

    move: Move
    progress: Progress | None = None  # None if the move is no part of a replacement
    held_node: str | None = None  # its node, if a drain must wait there


def propose(seen: Snapshot, timers: Timers) -> Replacements:
    if not seen.is_formed:
        return _combined([])
    decisions = _tend_heirs(seen, timers)
    if seen.leader and seen.leader.is_informed:
        decisions += _replace_metaservers(seen, timers, seen.leader)
        decisions += _replace_chunkservers(seen, timers)
    else:
        decisions += _wait_for_leader(seen, timers)
    return _combined(decisions)


def movable_places(seen: Snapshot) -> list[Place]:
    """If only a person replaces nodes, the operator just finishes what has been begun."""
    if seen.replace_after_seconds is not None:
        return _undecided_places(seen)
    return [place for place in _undecided_places(seen) if place.is_leaving or place.heir_of]


def _undecided_places(seen: Snapshot) -> list[Place]:
    """Once an heir is handing over, nothing is left to decide for it or for its predecessor."""
    places = [place for place in seen.places if place.set_name in seen.sets]
    handing_over = {place.final_name for place in places if place.phase is Phase.HANDING_OVER}
    return [place for place in places if place.final_name not in handing_over]


def _tend_heirs(seen: Snapshot, timers: Timers) -> list[_Decision]:
    """No StatefulSet runs an heir's Pod, so the operator does, with or without a leader."""
    decisions = []
    for heir in seen.places:
        if not (heir.heir_of and heir.set_name in seen.sets):
            continue
        if heir.phase is Phase.HANDING_OVER and not heir.is_deleted:
            move = stores.hand_over(seen, heir)
            decisions.append(_Decision(move, judge(seen, timers, heir, move)))
        else:
            decisions.append(_Decision(stores.run_heir(seen, heir)))
    return decisions


def _wait_for_leader(seen: Snapshot, timers: Timers) -> list[_Decision]:
    """Only an informed leader knows where the copies are. Until one answers, every server that may
    have to leave is taken to have an only copy.
    """
    for place in _undecided_places(seen):
        timers.keep(place.uid)
    return [
        _Decision(Move(), held_node=place.node)
        for place in movable_places(seen)
        if seen.fate_of(place, has_only_copy=True) is Fate.LEAVES
    ]


def _replace_metaservers(seen: Snapshot, timers: Timers, leader: Leader) -> list[_Decision]:
    """One voter is replaced at a time. Lost ones come first, because a metaserver that still runs
    cannot stop until they are replaced.
    """
    voters = {member.node_id for member in leader.members if member.state == "voter"}
    is_settled = len(voters) == len(leader.members) and voters.issuperset(seen.successors.values())
    is_alone = seen.metaserver_count == 1
    metaservers = [place for place in _undecided_places(seen) if place.is_metaserver]
    fates = {place: seen.fate_of(place, has_only_copy=is_alone) for place in metaservers}
    movable, decisions = movable_places(seen), []
    for place, fate in _lost_first(fates):
        successor = seen.successors.get(place.ordinal)
        if successor and successor not in voters:
            move = successors.admit(leader, place, successor)
            decisions.append(_Decision(move, judge(seen, timers, place, move)))
        has_successor = successor == place.successor_id
        if has_successor or place not in movable:
            continue
        if fate is Fate.STAYS:
            decisions.append(_Decision(stores.take_back(seen, place)))
            continue
        move = successors.appoint(seen, leader, place, is_settled=is_settled)
        progress = judge(seen, timers, place, move)
        if progress.is_on_its_way:
            is_settled = False
        # The only metaserver cannot follow its node, so the drain must not take it.
        holds_drain = is_alone and fate is Fate.LEAVES
        decisions.append(_Decision(move, progress, place.node if holds_drain else None))
    return decisions


def _replace_chunkservers(seen: Snapshot, timers: Timers) -> list[_Decision]:
    """Lost stores come first, so that they get the free nodes."""
    chunkservers = [place for place in movable_places(seen) if not place.is_metaserver]
    fates = {place: stores.fate_of(seen, place) for place in chunkservers}
    decisions = []
    for place, fate in _lost_first(fates):
        if fate is Fate.STAYS:
            decisions.append(_Decision(stores.take_back(seen, place)))
            continue
        move = stores.leave(seen, place, fate)
        progress = judge(seen, timers, place, move)
        # A drain waits while the data is being copied, and for as long as it has no other copy.
        is_needed = progress.is_on_its_way or place.node in seen.only_copies
        holds_drain = fate is Fate.LEAVES and is_needed
        decisions.append(_Decision(move, progress, place.node if holds_drain else None))
    return decisions


def _lost_first(fates: Mapping[Place, Fate]) -> list[tuple[Place, Fate]]:
    lost = [(place, fate) for place, fate in fates.items() if fate is Fate.IS_LOST]
    others = [(place, fate) for place, fate in fates.items() if fate is not Fate.IS_LOST]
    return [*lost, *others]


def _combined(decisions: Sequence[_Decision]) -> Replacements:
    steps: list[Step] = []
    stops: list[Stop] = []
    for decision in decisions:
        steps += decision.move.steps
        stops += decision.move.stops
    begun = [decision.progress for decision in decisions if decision.progress]
    return Replacements(
        steps=_with_one_new_heir(steps),
        stops=stops,
        held_nodes={each.held_node for each in decisions if each.held_node is not None},
        homeless=[each.place for each in begun if each.needs_node],
        moving=[each.as_sentence() for each in begun if each.is_on_its_way],
        findings=[each.as_finding() for each in begun if not each.is_on_its_way],
        intentions={each.place.name: each.intention for each in begun},
    )


def _with_one_new_heir(steps: Sequence[Step]) -> list[Step]:
    """A pass creates only one heir. The next snapshot shows which nodes are left for another."""
    first = next((step for step in steps if step.action is Do.CREATE_HEIR), None)
    return [step for step in steps if step.action is not Do.CREATE_HEIR or step is first]
