"""Proposes which server Pods restart next after `helm upgrade`.

The StatefulSets are OnDelete, because Kubernetes knows nothing of replicas: it would restart one
Pod of every zone at once. Invariant: servers that stop together are in one failure domain, and
share no copyset. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Sequence

from curve_py.errors import ConflictError
from kube_operator.places import Place
from kube_operator.release import pod_names
from kube_operator.servers.plan import ROLLOUT, Do, Plan, Step, Stop
from kube_operator.servers.snapshot import Snapshot

NOT_APPLIED = "The StatefulSets are not those of this revision of the release."


def outdated_places(seen: Snapshot) -> list[Place]:
    wanted = pod_names(seen.sets.values())
    places = (place for place in (*seen.places, *seen.vacant) if place.name in wanted)
    return [place for place in places if place.is_outdated(seen.sets[place.set_name])]


def propose(seen: Snapshot, plan: Plan) -> None:
    outdated = outdated_places(seen) if seen.is_applied else []
    # Restarting these costs nothing, and it is how a corrected release replaces a broken one.
    idle = [place for place in outdated if not place.is_running or place.name in seen.without_log]
    try:
        chosen = idle or _choose(seen, plan, outdated)
    except ConflictError as waiting:
        plan.rollout = waiting.message
        return
    if chosen:
        steps = [Step(Do.RESTART, place) for place in chosen]
        plan.stops.append(Stop(ROLLOUT, steps, chosen, () if idle else chosen))
        plan.rollout = f"The next to restart: {', '.join(place.name for place in chosen)}."


def _choose(seen: Snapshot, plan: Plan, outdated: Sequence[Place]) -> list[Place]:
    """Raises ConflictError while the rollout must wait."""
    _check_all_serve(seen, plan, outdated)
    for place in (each for each in outdated if each.node in seen.evicting and not each.is_portable):
        raise ConflictError(
            f"{place.name} could not return to its disk, because {place.node} is cordoned or about "
            "to be deleted. Drain that node, or uncordon it."
        )
    if seen.leader and (metaservers := [place for place in outdated if place.is_metaserver]):
        members = [seen.leader.find_member(place.ordinal) for place in metaservers]
        leads = [bool(member and member.is_leader) for member in members]
        return [metaservers[leads.index(min(leads))]]
    ids = {place.name: {store.store_id for store in seen.stores_of(place)} for place in outdated}
    first = [place for place in outdated if ids[place.name] & seen.stragglers]
    ordered = sorted(first or outdated, key=lambda place: (place.zone, place.node, place.name))
    has_zones = len({p.zone for p in seen.places if p.pod and not p.is_metaserver}) > 1
    chosen: list[Place] = []
    affected: set[int] = set()
    for place in ordered:
        copysets = {each for id_ in ids[place.name] for each in seen.copysets.get(id_, ())}
        # A node that is being drained gets a turn of its own.
        by_zone = has_zones and seen.evicting.isdisjoint({place.node, ordered[0].node})
        is_beside = place.zone == ordered[0].zone if by_zone else place.node == ordered[0].node
        if is_beside and affected.isdisjoint(copysets):
            chosen.append(place)
            affected |= copysets
    return chosen


def _check_all_serve(seen: Snapshot, plan: Plan, outdated: Sequence[Place]) -> None:
    if not seen.is_applied:
        raise ConflictError(NOT_APPLIED)
    if not seen.is_formed:
        raise ConflictError("The cluster forms when all metaservers have started.")
    if plan.moving:
        raise ConflictError(" ".join(plan.moving))
    wanted = pod_names(seen.sets.values()) - {place.name for place in seen.vacant}
    if stopped := wanted - {place.name for place in seen.places if place.is_running}:
        raise ConflictError(f"The Pod {min(stopped)} is not running.")
    if not (seen.leader and seen.leader.is_informed):
        raise ConflictError("The metaservers have no leader that has heard all chunkservers.")
    up = {s.hostname for s in seen.leader.stores if s.state == "up" and s.life != "removed"}
    stores = {p.name for p in seen.places if not p.is_metaserver and p not in outdated} & wanted
    # A new version that cannot join stops the rollout, also after its replicas were rebuilt.
    if stores - up:
        raise ConflictError(f"The chunkserver {min(stores - up)} is not up; see its log.")
