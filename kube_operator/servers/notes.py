"""Decides which annotations the servers' Pods and claims get in every pass. Pure, any thread."""

from __future__ import annotations

from kube_operator.places import BOOT, MACHINE, STORE, Place
from kube_operator.servers.plan import Do, Step
from kube_operator.servers.snapshot import Snapshot

_PINS = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}


def steps(seen: Snapshot) -> list[Step]:
    notes: list[Step] = []
    for place in seen.places:
        notes += _pin_to_node(seen, place)
        notes += _note_identity(seen, place)
    return notes


def _pin_to_node(seen: Snapshot, place: Place) -> list[Step]:
    """Keeps autoscalers from choosing a node whose disk has a server's data. The pins are removed
    once the node is being drained anyway.
    """
    if not (place.pod and place.is_local):
        return []
    if place.node in seen.evicting:
        return [Step(Do.NOTE_POD, place, key, None) for key in _PINS]
    return [Step(Do.NOTE_POD, place, key, value) for key, value in _PINS.items()]


def _note_identity(seen: Snapshot, place: Place) -> list[Step]:
    """Notes the store, the machine and the boot, by which a later pass recognizes a lost disk.

    A Pod's status can be older than its machine, so only a server that answers the leader counts.
    """
    node = seen.nodes.get(place.node)
    if not (seen.leader and place.has_started and node):
        return []
    machine = [
        Step(Do.NOTE, place, MACHINE, node.machine),
        Step(Do.NOTE, place, BOOT, node.boot_id),
    ]
    answering = [
        store
        for store in seen.leader.stores
        if store.hostname == place.name and store.state == "up" and store.life != "removed"
    ]
    if len(answering) == 1:
        return [Step(Do.NOTE, place, STORE, answering[0].store_id), *machine]
    member = seen.leader.find_member(place.ordinal) if place.is_metaserver else None
    return machine if member and member.is_up else []
