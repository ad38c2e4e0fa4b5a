"""Decides in one place which servers stop now, and which ones a drain may evict.

Replacements, spreading and the rollout only propose stops. Invariants: a server that serves stops
only in a turn, which the executor takes for one stop or one node at a time. While a server is on
its way to another node, only its replacement stops servers. A node with the only copy of some data
is never offered to a drain. All else is in the snapshot, so a new operator carries on, and at
worst waits longer. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from kube_operator.node_life import Life, NodeState, admits
from kube_operator.objects import node_of
from kube_operator.places import BOOT, MACHINE, STORE, Place
from kube_operator.servers import replacing, rollout
from kube_operator.servers.plan import Do, Key, Offer, Plan
from kube_operator.servers.snapshot import Snapshot

EVICTION_SECONDS = 15.0  # kubectl repeats an eviction every 5 s, the cluster autoscaler every 10 s
_STRANDED_SECONDS = 60.0  # for which an evicted server stays away while its drain cannot go on
# These keep autoscalers from choosing a node whose disk has a server's data.
_PINS = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}


def make_plan(seen: Snapshot, earlier: Mapping[Key, float], now: float) -> Plan:
    plan = Plan(now, earlier)
    seen = replace(seen, overdue=_overdue(seen, plan))
    for place in seen.places:
        _note(seen, plan, place)
        if _is_pinned_in_vain(seen, place):
            plan.stop(Do.RESTART, place)  # its successor waits behind the gate again
    if seen.is_formed:
        replacing.propose(seen, plan)
        _guard(seen, plan)
    rollout.propose(seen, plan)
    _arbitrate(seen, plan)
    _bring_back(seen, plan)
    return plan


def _overdue(seen: Snapshot, plan: Plan) -> set[str]:
    """Each boot and each change of life starts the time anew."""
    for name in seen.unsure:  # A missing answer allows no step, but is no sign of life either.
        plan.keep(name)
    missing = {name for name, life in seen.lives.items() if life is Life.GONE}
    missing |= {place.node for place in seen.places if place.node and place.has_found_no_data}
    return {
        name
        for name in missing
        if plan.seconds(name, seen.lives[name], seen.nodes.get(name, NodeState()).boot_id)
        >= (seen.replace_after_seconds or 0)
    }


def _note(seen: Snapshot, plan: Plan, place: Place) -> None:
    for key, value in _PINS.items() if place.pod and place.is_local else ():
        plan.do(Do.NOTE_POD, place, key, None if place.node in seen.evicting else value)
    if not (seen.leader and place.has_started and (node := seen.nodes.get(place.node))):
        return
    # A Pod's status can be older than its machine, so only a server that answers counts.
    up = [s for s in seen.leader.stores if s.hostname == place.name and s.state == "up"]
    member = seen.leader.find_member(place.ordinal) if place.is_metaserver else None
    if len(up := [store for store in up if store.life != "removed"]) == 1:
        plan.do(Do.NOTE, place, STORE, up[0].store_id)
    if len(up) == 1 or (member and member.is_up):
        plan.do(Do.NOTE, place, MACHINE, node.machine)
        plan.do(Do.NOTE, place, BOOT, node.boot_id)


def _is_pinned_in_vain(seen: Snapshot, place: Place) -> bool:
    """The node of a new automatic store was tainted or deleted before the scheduler chose it."""
    spec = place.pod.spec if place.pod and place.is_automatic else None
    if not spec or place.node or place.volume or place.is_gated:
        return False
    return not any(admits(node, spec) for node in seen.nodes.values())


def _guard(seen: Snapshot, plan: Plan) -> None:
    """A guard leaves with its node's servers. A rollout waits for one that is starting."""
    kept = plan.held | {p.node for p in seen.places if p.heir_of and not p.is_leaving}
    released = seen.evicting - kept - (seen.guarded if plan.moving else set())
    at_stake = (p for p in seen.at_stake if p.node not in released and p.set_name in seen.sets)
    plan.guards = {place.node: place for place in at_stake}
    for node in sorted(plan.guards.keys() - seen.guarded):
        if seen.nodes[node].ready == "True":
            cause = seen.refusals[node].message if node in seen.refusals else "It has not started."
            text = f"The node {node} may have the only copy of some data, and has no drain guard."
            if plan.seconds(node, "guard") < replacing.STALL_SECONDS:
                plan.moving.append(f"{text} {cause}")
            else:
                remedy = "See the events of the drain guard's Pod, and the namespace's quotas."
                plan.findings.append(replacing.waits(node, f"{text} {cause}", remedy))


def _arbitrate(seen: Snapshot, plan: Plan) -> None:
    """A drain repeats a refused eviction by the Pod's name. If a server on another node had that
    name by then, its budget would hold the drain up for ever. So a Pod on a node that is being
    drained is deleted only after the drain has had its time to evict it.
    """
    drained = [place for place in seen.places if place.node in seen.evicting]
    waited = {p.name for p in drained if p.is_evictable and _has_waited(plan, p)}
    is_drains_turn = any(p.is_exempt and p.has_started and p.name not in waited for p in drained)
    plan.evictable = {p.name for p in drained if not (p.has_started or p.node in plan.held)}
    proposed, plan.stops = plan.stops, []
    for stop in (each for each in proposed if seen.leader or not each.serving):
        exposed = [place for place in stop.freed if place in drained]
        plan.evictable |= {place.name for place in exposed if place not in stop.serving}
        if all(place.name in waited for place in exposed):
            plan.stops += [] if stop.serving and is_drains_turn else [stop]
        if serving := [place for place in exposed if place in stop.serving]:
            beside = [place for place in drained if place.node == serving[0].node]
            is_alone = plan.moving or serving[0].node in plan.held
            plan.offers.append(Offer(stop.subject, serving if is_alone else beside))
    if not plan.moving:
        plan.may_open = bool(seen.leader) and not (plan.offers or plan.held or _needs_notice(seen))
        _offer_nodes(seen, plan)


def _has_waited(plan: Plan, place: Place) -> bool:
    return plan.seconds(place.name, "evictable") >= EVICTION_SECONDS


def _needs_notice(seen: Snapshot) -> bool:
    """Whether the budget stays closed, because an eviction follows its cordon or taint faster than
    the operator can judge it. AKS begins no upgrade while a budget is closed.
    """
    if seen.at_stake or any(p.heir_of or (p.pod and not p.is_ready) for p in seen.places):
        return True
    managers = {seen.manager_of(place) for place in seen.places} - {""}
    if seen.replace_after_seconds is None or not managers:
        return False
    # Among several cordoned nodes, only the first eviction shows which one is being drained.
    return managers != {"AKS"} and len(seen.evicting) < 2


def _offer_nodes(seen: Snapshot, plan: Plan) -> None:
    """A drain that has begun comes first, and then the one that has the turn."""
    begun = {place.node for place in seen.places if not place.has_started}
    exempt = {place.node for place in seen.places if place.is_exempt}
    for node in sorted(
        seen.evicting - plan.held, key=lambda n: (n not in begun, n not in exempt, n)
    ):
        own = [place for place in seen.places if place.node == node]
        has_majority = 2 * sum(place.is_metaserver for place in own) >= seen.metaserver_count
        are_others_ready = all(p.is_ready for p in seen.places if p.pod and p not in own)
        if seen.leader:
            plan.offers += [Offer(node, own)] if any(place.has_started for place in own) else []
        elif node in begun and has_majority and are_others_ready:
            # This drain has taken the metaservers' majority, so no leader can grant a turn.
            plan.evictable |= {place.name for place in own}


def _bring_back(seen: Snapshot, plan: Plan) -> None:
    """The scheduler returns no evicted Pod to a cordoned node. But its data may have to be copied,
    or another node may have failed in mid-drain, so that the drain waits for this very server.
    """
    left = {p.node for p in seen.places if p.has_started and p.name not in plan.evictable}
    stuck = {node for node in left if node in seen.refusals or not seen.leader}
    for place in (each for each in seen.places if each.is_local and each.node in seen.evicting):
        if place.pod and not (node_of(place.pod) or place.is_gated):
            has_replicas = any(store.assigned_count for store in seen.stores_of(place))
            seconds = plan.seconds(place.name, "stranded") if place.node in stuck else 0
            if seconds >= _STRANDED_SECONDS or (has_replicas and place.node in plan.held):
                plan.do(Do.BRING_BACK, place)
