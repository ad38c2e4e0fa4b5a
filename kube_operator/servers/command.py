"""`curve-operator replace-node`: gives the servers of a node that is gone new, empty claims.

Invariants: nothing changes if the node may have the only copy of a write, or if the metaservers
have no majority without it. Two replicas come to share a node only with consent. Every step can be
repeated. Blocks, and raises CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass

from lightkube.models.core_v1 import PodSpec

from curve_py.base.command_text import command_text
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.errors import ConflictError, NotFoundError
from curve_py.host import retiring
from kube_operator.founding import Record
from kube_operator.node_life import Life, admits, life_of
from kube_operator.places import Place, places_of
from kube_operator.release import Release, pod_spec_of
from kube_operator.servers.executor import discard
from kube_operator.servers.leader import Metaservers
from kube_operator.servers.snapshot import Leader


@dataclass(frozen=True, slots=True)
class Replacement:
    release: Release
    cluster: Cluster
    metaservers: Metaservers
    record: Record

    def replace(self, node: str, in_place: bool, accept_risk: bool) -> list[str]:
        """Returns the Pods that have got new claims."""
        claims = self.release.server_claims()
        places = [each for each in places_of(claims, self.release.pods()) if each.node == node]
        stores = [s for s in retiring.settled_stores(self.cluster) if s.server == node]
        leader = self.metaservers.look()
        if not (places or stores or leader.joining(self.record.successors())):
            raise NotFoundError(
                f"The node {node} has no data of this cluster.",
                command_text("See: kubectl -n {} get pods -o wide", self.release.namespace),
            )
        must_share = not in_place and self._lacks_room(node, places)
        if in_place:
            self._check_is_in(node)
            _check_are_down(stores)
            places = [each for each in places if self._has_lost_its_data(leader, each)]
        else:
            self._check_is_out(node)
            if must_share and not accept_risk:
                raise ConflictError(
                    f"No node is free for the stores of {node}, so two replicas would share one.",
                    "Add a node, and repeat the command. If the node returns with a new disk, give "
                    "--in-place. To share a node, give --accept-risk.",
                )
        stores = [store for store in stores if store.life != "removed"]  # by an earlier run
        retiring.check_dispensable(self.cluster, [store.store_id for store in stores])
        for place in places:
            if place.is_metaserver:
                leader.check_majority_without(place)
        if must_share:
            self._let_replicas_share(node)
        for store in stores:
            self.cluster.remove_chunkserver(store.store_id, lost=True)
        for place in places:
            if place.is_metaserver:
                self.record.appoint(place)
            discard(self.release, place)
        for ordinal, node_id in self.metaservers.look().joining(self.record.successors()).items():
            self.metaservers.admit(leader, ordinal, node_id)
        return [place.name for place in places]

    def _check_is_out(self, node: str) -> None:
        if life_of(node, self.release.nodes(), None, time.time()) in (Life.SERVING, Life.UNREADY):
            raise ConflictError(
                f"The node {node} is in service, so its servers would come back to it.",
                command_text(
                    "To give its data up, first run `kubectl drain {} --ignore-daemonsets "
                    "--delete-emptydir-data`. If only its disk is new, give --in-place.",
                    node,
                ),
            )

    def _check_is_in(self, node: str) -> None:
        if life_of(node, self.release.nodes(), None, time.time()) is not Life.SERVING:
            raise ConflictError(
                f"The node {node} is missing, not ready or cordoned, so no server can start on it.",
                command_text("Start it, and run: kubectl uncordon {}", node),
            )

    def _has_lost_its_data(self, leader: Leader, place: Place) -> bool:
        """A repeated command must leave the servers alone that the first one has started."""
        if not place.is_metaserver:
            return not (place.is_new or place.has_started)
        successor = self.record.successors().get(place.ordinal)
        old = leader.member(place.ordinal)
        is_settled = old.state == "voter" and successor in (None, old.node_id)
        return successor == place.successor_id or (is_settled and not old.is_up)

    def _other_nodes(self, node: str) -> set[str]:
        return {s.server for s in self.cluster.chunkservers() if s.life != "removed"} - {node}

    def _lacks_room(self, node: str, places: Sequence[Place]) -> bool:
        """The scheduler prefers a node without a store. If none fits at all, the Pod waits."""
        taken = self._other_nodes(node)
        if len(taken) >= max((pool.replica_count for pool in self.cluster.pools()), default=0):
            return False
        nodes = self.release.nodes()
        for spec in self._specs(places):
            fitting = {name for name, each in nodes.items() if admits(each, spec)}
            if fitting and fitting <= taken:
                return True
        return False

    def _let_replicas_share(self, node: str) -> None:
        """The metaservers rebuild nothing on a shared node while a pool forbids that (R26)."""
        count = len(self._other_nodes(node))
        for pool in self.cluster.pools():
            if pool.replica_count > count and pool.failure_domain != "chunkserver":
                self.cluster.update_pool(pool.name, failure_domain="chunkserver", accept_risk=True)

    def _specs(self, places: Sequence[Place]) -> list[PodSpec]:
        """The chunkservers' Pod specs, except for those that wait for a free node
        (auto_stores.py).
        """
        names = {p.set_name for p in places if not (p.is_metaserver or p.is_automatic)}
        sets = self.release.statefulsets()
        return [pod_spec_of(sets[name]) for name in names & sets.keys()]


def _check_are_down(stores: Sequence[ChunkserverInfo]) -> None:
    for store in stores:
        if store.state == "up" and store.life != "removed":
            raise ConflictError(
                f"The chunkserver {store.name} on {store.server} is up, so its disk is not lost.",
                "If the node has been replaced already, `curve health` shows the progress.",
            )
