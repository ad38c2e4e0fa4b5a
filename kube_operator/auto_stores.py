"""Gives chunkservers to each node that matches a selector and has too few.

These chunkservers have a StatefulSet of their own, whose size the chart leaves open. Its Pods wait
behind a scheduling gate until the operator has given a new one its node. Invariant: the
StatefulSet never shrinks past a Pod that has had a node. Blocks, and raises the Kubernetes client's
errors.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence, Set
from dataclasses import dataclass

from lightkube.models.core_v1 import PodSpec
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import Pod

from kube_operator.node_life import HOSTNAME_LABEL, NodeState, admits
from kube_operator.places import Place
from kube_operator.release import Release, unless_gone

_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class AutoSet:
    name: str
    labels: Mapping[str, str]  # of its nodes
    per_node: int = 1  # the chunkservers that each of them is to have

    def ordinals(self, claims: Iterable[str]) -> set[int]:
        """The ordinals of those claims, given by name, that belong to this set."""
        parts = (claim.rpartition("-") for claim in claims)
        return {int(last) for rest, _, last in parts if rest == f"data-{self.name}"}


def free_nodes(
    auto: AutoSet, spec: PodSpec, nodes: Mapping[str, NodeState], places: Sequence[Place]
) -> list[str]:
    """Each node once for every chunkserver that it lacks. None while another chunkserver has yet
    to be scheduled, because that may take one.
    """
    stores = [place for place in places if not place.is_metaserver]
    if any(place.pod and not place.node and _is_placed(place) for place in stores):
        return []
    taken = Counter(place.node for place in stores)
    # A drain takes a store on a network disk to another node. That is no reason to add one.
    portable = Counter(p.node for p in stores if p.is_portable and p.set_name == auto.name)
    surplus = sum(
        min(count, max(0, taken[name] - auto.per_node)) for name, count in portable.items()
    )
    lacking: list[str] = []
    for name, state in nodes.items():
        if auto.labels.items() <= state.labels.items() and admits(state, spec):
            lacking += [name] * (auto.per_node - taken[name])
    return sorted(lacking)[surplus:]


def tend(
    release: Release,
    auto: AutoSet,
    spec: PodSpec,
    nodes: Mapping[str, NodeState],
    places: Sequence[Place],
    earlier: Set[int],
) -> bool:
    """`earlier` has the ordinals whose stores are left from an earlier installation.

    Returns whether each of those has returned to its claim.
    """
    own = {place.ordinal: place for place in places if place.set_name == auto.name}
    # The nodes of the earlier stores look free until their Pods are there.
    free = [] if earlier else free_nodes(auto, spec, nodes, places)
    settled = {ordinal for ordinal, place in own.items() if place.node or _is_placed(place)}
    placed = settled | earlier
    wanted = max(len(placed) + len(free), max(placed, default=-1) + 1)
    with unless_gone():
        scale = release.api.get(StatefulSet.Scale, auto.name, namespace=release.namespace)
        if ((scale.spec and scale.spec.replicas) or 0) != wanted:
            release.patch(
                StatefulSet.Scale, auto.name, {"spec": {"replicas": wanted}}, as_merge=True
            )
    for ordinal, place in sorted(own.items()):
        if place.is_gated and (ordinal in placed or (free and ordinal < wanted)):
            node = "" if ordinal in placed else free.pop(0)
            _admit(
                release, place.name, nodes[node].labels.get(HOSTNAME_LABEL, node) if node else ""
            )
    return earlier <= settled


def _is_placed(place: Place) -> bool:
    """Its claim is bound, or the scheduler is about to bind it."""
    return bool(place.volume or (place.pod and not place.is_gated))


def _admit(release: Release, pod: str, hostname: str) -> None:
    """Without a host name, the Pod follows its claim."""
    spec: dict[str, object] = {"schedulingGates": None}
    if hostname:
        spec["nodeSelector"] = {HOSTNAME_LABEL: hostname}
        _log.info("a node gets a store", extra={"node": hostname, "pod": pod})
    with unless_gone():
        release.patch(Pod, pod, {"spec": spec}, as_merge=True)
