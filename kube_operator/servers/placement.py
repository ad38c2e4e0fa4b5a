"""Proposes to restart chunkservers so that the scheduler places them anew. Pure, any thread."""

from __future__ import annotations

from collections import Counter

from kube_operator.node_life import admits
from kube_operator.places import Place
from kube_operator.servers.plan import Do, Stop, stop_one
from kube_operator.servers.replacing import movable_places
from kube_operator.servers.snapshot import Snapshot
from kube_operator.servers.timers import Timers


def restarts_of_misdirected_pods(seen: Snapshot) -> list[Stop]:
    """The Pod of a new automatic store is pinned to one node. If that node is tainted or deleted
    before the Pod is scheduled, the Pod is deleted, and the next one waits behind the gate again.
    """
    return [stop_one(Do.RESTART, place) for place in seen.places if _is_misdirected(seen, place)]


def _is_misdirected(seen: Snapshot, place: Place) -> bool:
    spec = place.pod.spec if place.pod and place.is_automatic else None
    if not spec or place.node or place.volume or place.is_gated:
        return False
    return not any(admits(node, spec) for node in seen.nodes.values())


def restarts_to_spread_out(seen: Snapshot, timers: Timers, *, is_busy: bool) -> list[Stop]:
    """Without a surge node, an evicted store on a network disk joins another store on its node, and
    would stay there. It restarts once a node is free, if there are more replicas than nodes with
    stores.
    """
    if not seen.is_formed:
        return []
    load = Counter(place.node for place in seen.places if not place.is_metaserver)
    if len(load) >= seen.replicas_max:
        return []
    is_calm = not is_busy and all(place.is_ready for place in seen.places)
    stops = []
    for place in movable_places(seen):
        if place.is_metaserver or not place.is_portable or load[place.node] <= 1:
            continue
        free_nodes = tuple(node for node in seen.admitting(place) if not load[node])
        is_untried = free_nodes and _has_same_pod_since_free(timers, place, free_nodes)
        if is_untried and is_calm and place.node not in seen.evicting:
            stops.append(stop_one(Do.RESTART, place, is_serving=True))
    return stops


def _has_same_pod_since_free(timers: Timers, place: Place, free_nodes: tuple[str, ...]) -> bool:
    """The store's disk may not reach the free nodes, so it gets only one try. A Pod that is younger
    than this set of free nodes shows that the store has had that try.
    """
    return timers.seconds(place.name, free_nodes) == timers.seconds(place.pod_uid, free_nodes)
