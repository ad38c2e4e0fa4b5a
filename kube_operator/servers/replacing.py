"""Proposes how the servers of nodes that go away are replaced, and which drains must wait for that.

If a server cannot move, its node may be drained like any other, unless it has the only copy of
some data. Pure, any thread.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

from curve_py.base.chart import operator_command
from curve_py.errors import ConflictError, CurveError
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, if_decided, investigate
from kube_operator.node_life import Life, NodeState
from kube_operator.places import LEAVING, Phase, Place
from kube_operator.servers.plan import Do, Plan, Step
from kube_operator.servers.snapshot import Fate, Leader, Snapshot
from kube_operator.servers.stores import NoRoomError, Stores

STALL_SECONDS = 300.0  # in one phase, after which a server is on its way only while replicas move
_TROUBLE_SECONDS = 30.0  # a copyset also looks unwell while its leader or its voters change
_LOOK = "See the events of the servers' Pods and claims, and `curve task list`."


def waits(subject: str, message: str, remedy: str) -> Finding:
    return reported("node_replacement_waits", subject, message, do(investigate(remedy)))


def propose(seen: Snapshot, plan: Plan) -> None:
    _foretell(seen, plan)
    stores = Stores(seen, plan)
    places = [place for place in seen.places if place.set_name in seen.sets]
    handing = {place.final_name for place in places if place.phase is Phase.HANDING_OVER}
    for heir in (place for place in places if place.heir_of):
        if heir.phase is Phase.HANDING_OVER and not heir.is_deleted:
            _try(seen, plan, heir, partial(stores.hand_over, heir))
        else:
            stores.run(heir)
    places = [place for place in places if place.final_name not in handing]
    movable = [
        place
        for place in places
        if seen.replace_after_seconds is not None or place.is_leaving or place.heir_of
    ]
    if seen.leader and seen.leader.is_informed:
        _move_metaservers(seen, plan, seen.leader, places, movable)
        _move_stores(seen, plan, stores, [place for place in movable if not place.is_metaserver])
    else:
        plan.held |= {p.node for p in movable if seen.fate_of(p, has_only_copy=True) is Fate.LEAVES}
        for place in places:
            plan.keep(place.uid)
    _spread_out(seen, plan, movable)


def _foretell(seen: Snapshot, plan: Plan) -> None:
    """`_try` replaces these intentions once a replacement has begun."""
    for place in (each for each in seen.places if each.is_local and each.node):
        node, is_gone = place.node, seen.lives[place.node] is Life.GONE
        if is_gone or seen.fate_of(place) is Fate.IS_LOST:
            plan.lost.add(place.name)
        elif place.has_found_no_data:
            command = operator_command("replace-node {} --in-place", node)
            text = (
                f"The server {place.name} does not start, because its directory on {node} is empty."
            )
            mount = do(investigate(f"mount the data disk of {node}"))
            give_up = if_decided("that disk is lost or new", investigate(f"run `{command}`"))
            plan.findings.append(
                reported("node_replacement_waits", place.name, text, mount, give_up)
            )
        boot_id = seen.nodes.get(node, NodeState()).boot_id
        gone_seconds = plan.seconds(node, Life.GONE, boot_id) if is_gone else 0
        plan.intentions[place.name] = seen.forecast(place, gone_seconds)


def _try(seen: Snapshot, plan: Plan, place: Place, step: Callable[[], str]) -> bool:
    """`step` adds to the plan, and says what the server waits for. Returns if it is on its way."""
    seconds = abs(seen.time - place.since) if place.since else plan.seconds(place.uid, "waiting")
    is_stalled, trouble = seconds >= STALL_SECONDS, seen.refusals.get(place.uid)
    try:
        cause = step()
    except CurveError as error:
        cause, trouble = "", error
    if isinstance(trouble, NoRoomError):
        plan.homeless.append(place)
        is_on_its_way = seen.expects_node and not is_stalled
    else:
        has_progress = not place.is_metaserver and seen.leader and seen.leader.is_moving
        is_troubled = trouble or (is_stalled and not has_progress)
        is_on_its_way = not is_troubled or plan.seconds(place.uid, "trouble") < _TROUBLE_SECONDS
    cause, remedy = (trouble.message, trouble.remedy or _LOOK) if trouble else (cause, _LOOK)
    if is_on_its_way:
        plan.moving.append(f"{place.name} changes its node. {cause}")
        plan.intentions[place.name] = f"is replacing this server. {cause}"
    else:
        intention = f"replaces this server once `node_replacement_waits` is resolved. {cause}"
        message = f"The operator cannot finish replacing the server {place.name}. {cause}"
        plan.intentions[place.name] = intention
        plan.findings.append(waits(place.name, message, remedy))
    return is_on_its_way


def _move_metaservers(
    seen: Snapshot, plan: Plan, leader: Leader, places: Sequence[Place], movable: Sequence[Place]
) -> None:
    voters = {member.node_id for member in leader.members if member.state == "voter"}
    is_settled = len(voters) == len(leader.members) and voters.issuperset(seen.successors.values())
    is_alone = seen.metaserver_count == 1
    fates = [(p, seen.fate_of(p, is_alone)) for p in places if p.is_metaserver]
    # A metaserver that still runs cannot stop until a lost one is replaced.
    for place, fate in sorted(fates, key=lambda each: each[1] is not Fate.IS_LOST):
        successor = seen.successors.get(place.ordinal)
        if successor and successor not in voters:
            _try(seen, plan, place, partial(_admit, plan, leader, place, successor))
        if successor == place.successor_id or place not in movable:
            continue
        if fate is Fate.STAYS:
            Stores(seen, plan).keep(place)
        else:
            step = partial(_appoint, seen, plan, leader, place, is_settled)
            is_settled &= not _try(seen, plan, place, step)
            plan.held |= {place.node} if is_alone and fate is Fate.LEAVES else set()


def _appoint(seen: Snapshot, plan: Plan, leader: Leader, place: Place, is_settled: bool) -> str:
    if seen.metaserver_count == 1:
        raise ConflictError(
            "It is the only metaserver.",
            "Add two, as docs/guides/kubernetes-recovering.md#replacing-a-metaserver says.",
        )
    if not seen.nodes_for_metaserver(place):
        raise NoRoomError
    old = leader.member(place.ordinal)
    if old.state == "voter" and not is_settled:
        return "Another metaserver is being replaced."
    leader.check_majority_without(place)
    if not place.is_leaving:  # so it goes on if a drain evicts it, and its Node is deleted at once
        text = f"A new metaserver replaces the one on {place.node}."
        plan.do(Do.TELL, place, "ServerLeaves", text)
        plan.do(Do.NOTE, place, LEAVING, f"{Phase.LEAVING} {seen.time:.0f}")
    plan.stop(Do.DISCARD, place, Step(Do.APPOINT, place), is_serving=old.is_up)
    return "The old metaserver stops."


def _admit(plan: Plan, leader: Leader, place: Place, successor: str) -> str:
    if successor == place.successor_id:  # this is still the old claim
        plan.stop(Do.DISCARD, place, is_serving=leader.member(place.ordinal).is_up)
        return "The old metaserver stops."
    if leader.joining({place.ordinal: successor}):
        plan.do(Do.ADMIT, place, successor)
    return "The new metaserver has not joined."


def _move_stores(seen: Snapshot, plan: Plan, stores: Stores, places: Sequence[Place]) -> None:
    fates = [(place, stores.fate_of(place)) for place in places]
    # Lost stores get the free nodes first.
    for place, fate in sorted(fates, key=lambda each: each[1] is not Fate.IS_LOST):
        if fate is Fate.STAYS:
            stores.keep(place)
            continue
        is_on_its_way = _try(seen, plan, place, partial(stores.move, place, fate))
        if fate is Fate.LEAVES and (is_on_its_way or place.node in seen.only_copies):
            plan.held.add(place.node)


def _spread_out(seen: Snapshot, plan: Plan, movable: Sequence[Place]) -> None:
    """Without a surge node, a store on a network disk joins another one, and would stay there. Its
    disk may not reach the free nodes, so only the Pod that it had when they became free restarts.
    """
    load = Counter(place.node for place in seen.places if not place.is_metaserver)
    is_calm = not (plan.moving or plan.stops) and all(place.is_ready for place in seen.places)
    for place in (each for each in movable if each.is_portable and not each.is_metaserver):
        is_crowded = load[place.node] > 1 and len(load) < seen.replicas_max
        if is_crowded and (free := tuple(n for n in seen.admitting(place) if not load[n])):
            is_untried = plan.seconds(place.name, free) == plan.seconds(place.pod_uid, free)
            if is_untried and is_calm and place.node not in seen.evicting:
                plan.stop(Do.RESTART, place, is_serving=True)
