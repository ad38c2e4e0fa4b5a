"""Proposes which server Pods restart next after `helm upgrade`.

The StatefulSets are OnDelete, because Kubernetes knows nothing of replicas: it would restart one
Pod of every zone at once. Invariant: servers that stop together are in one failure domain, and
share no copyset. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from curve_py.errors import ConflictError
from kube_operator.places import Place
from kube_operator.release import pod_names
from kube_operator.servers.plan import ROLLOUT, Do, Step, Stop
from kube_operator.servers.snapshot import Leader, Snapshot

NOT_APPLIED = "The StatefulSets are not those of this revision of the release."


@dataclass(frozen=True, slots=True)
class NextRestart:
    waits_for: str = ""  # empty once all servers are current and up
    stops: Sequence[Stop] = ()  # at most one


def outdated_places(seen: Snapshot) -> list[Place]:
    wanted = pod_names(seen.sets.values())
    places = (place for place in (*seen.places, *seen.vacant) if place.name in wanted)
    return [place for place in places if place.is_outdated(seen.sets[place.set_name])]


def propose(seen: Snapshot, moving: Sequence[str]) -> NextRestart:
    """`moving` has a sentence for each replacement and drain guard for which the rollout waits."""
    if not seen.is_applied:
        return NextRestart(NOT_APPLIED)
    outdated = outdated_places(seen)
    # Restarting these costs nothing, and it is how a corrected release replaces a broken one.
    idle = [place for place in outdated if not place.is_running or place.name in seen.without_log]
    if idle:
        return _restart(idle, serving=())
    if obstacle := _obstacle(seen, outdated, moving):
        return NextRestart(obstacle.message)
    if not outdated:
        return NextRestart()
    metaservers = [place for place in outdated if place.is_metaserver]
    if seen.leader and metaservers:
        chosen = [_next_metaserver(seen.leader, metaservers)]
    else:
        chosen = _next_chunkservers(seen, outdated)
    return _restart(chosen, serving=chosen)


def _restart(places: Sequence[Place], serving: Sequence[Place]) -> NextRestart:
    stop = Stop(ROLLOUT, [Step(Do.RESTART, place) for place in places], places, serving)
    names = ", ".join(place.name for place in places)
    return NextRestart(f"The next to restart: {names}.", [stop])


def _obstacle(
    seen: Snapshot, outdated: Sequence[Place], moving: Sequence[str]
) -> ConflictError | None:
    """None if all servers serve, and each outdated one could start again after its stop."""
    if not seen.is_formed:
        return ConflictError("The cluster forms when all metaservers have started.")
    if moving:
        return ConflictError(" ".join(moving))
    wanted = pod_names(seen.sets.values()) - {place.name for place in seen.vacant}
    if stopped := wanted - {place.name for place in seen.places if place.is_running}:
        return ConflictError(f"The Pod {min(stopped)} is not running.")
    if not (seen.leader and seen.leader.is_informed):
        return ConflictError("The metaservers have no leader that has heard all chunkservers.")
    # A new version that cannot join stops the rollout, also after its replicas were rebuilt.
    up = {s.hostname for s in seen.leader.stores if s.state == "up" and s.life != "removed"}
    updated = {p.name for p in seen.places if not p.is_metaserver and p not in outdated} & wanted
    if down := updated - up:
        return ConflictError(f"The chunkserver {min(down)} is not up; see its log.")
    for place in outdated:
        if place.node in seen.evicting and not place.is_portable:
            return ConflictError(
                f"{place.name} could not return to its disk, because {place.node} is cordoned or "
                "about to be deleted. Drain that node, or uncordon it."
            )
    return None


def _next_metaserver(leader: Leader, outdated: Sequence[Place]) -> Place:
    """The leader restarts last, so that the leadership changes only once."""
    for place in outdated:
        member = leader.find_member(place.ordinal)
        if not (member and member.is_leader):
            return place
    return outdated[0]


def _next_chunkservers(seen: Snapshot, outdated: Sequence[Place]) -> list[Place]:
    """Chooses the chunkservers of one failure domain that share no copyset. Stragglers come first,
    because they keep the others from stopping.
    """
    stragglers = [place for place in outdated if _store_ids(seen, place) & seen.stragglers]
    ordered = sorted(stragglers or outdated, key=lambda place: (place.zone, place.node, place.name))
    chosen: list[Place] = []
    affected: set[int] = set()
    for place in ordered:
        copysets = _copysets_of(seen, place)
        if _share_failure_domain(seen, place, ordered[0]) and affected.isdisjoint(copysets):
            chosen.append(place)
            affected |= copysets
    return chosen


def _share_failure_domain(seen: Snapshot, one: Place, other: Place) -> bool:
    """With several zones, the domain is the zone. A node that is being drained has its own turn."""
    zones = {place.zone for place in seen.places if place.pod and not place.is_metaserver}
    if len(zones) > 1 and seen.evicting.isdisjoint({one.node, other.node}):
        return one.zone == other.zone
    return one.node == other.node


def _store_ids(seen: Snapshot, place: Place) -> set[str]:
    return {store.store_id for store in seen.stores_of(place)}


def _copysets_of(seen: Snapshot, place: Place) -> set[int]:
    copysets: set[int] = set()
    for store_id in _store_ids(seen, place):
        copysets.update(seen.copysets.get(store_id, ()))
    return copysets
