"""`curve-operator replace-node`: gives the servers of a node that is gone new, empty claims.

A metaserver cannot return empty under its id (R1). The founding record therefore maps the id that
the chart gives a metaserver to that of its successor, which the Pod's start script reads.

Invariants: nothing changes if the node may have the only copy of a write, or if the metaservers
have no majority without it. Two replicas come to share a node only with consent. Every step can be
repeated. Blocks, and raises CurveError and the Kubernetes client's errors.
"""

from __future__ import annotations

import time
import uuid
from collections.abc import Sequence
from dataclasses import dataclass

from lightkube.models.core_v1 import PodSpec
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import ConfigMap, Node, PersistentVolumeClaim, Pod

from csi_driver.operator.node_life import Life, NodeState, admits, life_of, state_of
from csi_driver.operator.places import Place, places_of
from csi_driver.operator.release import Release, unless_gone
from curve_py.addresses import numeric_address
from curve_py.client import ChunkserverInfo, Cluster
from curve_py.client.members.operations import ListedMetaserver
from curve_py.errors import ConflictError, NotFoundError
from curve_py.host import retiring


@dataclass(frozen=True, slots=True)
class Replacement:
    release: Release
    cluster: Cluster
    record_name: str
    metaserver_ids: Sequence[str]  # the chart's, in the order of `cluster.metaservers`

    def replace(self, node: str, in_place: bool, accept_risk: bool) -> list[str]:
        """Returns the Pods that have got new claims."""
        claims = self.release.server_claims()
        places = [each for each in places_of(claims, self.release.pods()) if each.node == node]
        stores = [s for s in retiring.settled_stores(self.cluster) if s.server == node]
        if not (places or stores or self._joining()):
            raise NotFoundError(
                f"The node {node} has no data of this cluster.", "See: kubectl get pods -o wide"
            )
        if in_place:
            self._check_is_in(node)
            _check_are_down(stores)
            places = [each for each in places if self._has_lost_its_data(each)]
        else:
            self._check_is_out(node)
            if not accept_risk:
                self._check_room(node, places)
        stores = [store for store in stores if store.life != "removed"]  # by an earlier run
        retiring.check_dispensable(self.cluster, [store.store_id for store in stores])
        for place in (each for each in places if each.is_metaserver):
            self._check_majority_without(self._member(_ordinal(place)))
        for store in stores:
            self.cluster.remove_chunkserver(store.store_id, lost=True)
        for place in places:
            self._renew(place)
        self._admit_successors()
        return [place.name for place in places]

    def _admit_successors(self) -> None:
        for ordinal, node_id in self._joining().items():
            old = self._member(ordinal)
            self.cluster.membership().add(
                old.grpc_address, old.peer_address, node_id=node_id, replaces=old.node_id
            )

    def _nodes(self) -> dict[str, NodeState]:
        listed = self.release.api.list(Node)
        return {each.metadata.name or "": state_of(each) for each in listed if each.metadata}

    def _check_is_out(self, node: str) -> None:
        if life_of(node, self._nodes(), None, time.time()) in (Life.SERVING, Life.UNREADY):
            raise ConflictError(
                f"The node {node} is in service, so its servers would come back to it.",
                f"To give its data up, first run: kubectl drain {node}. If only its disk is "
                "new, give --in-place.",
            )

    def _check_is_in(self, node: str) -> None:
        if life_of(node, self._nodes(), None, time.time()) is not Life.SERVING:
            raise ConflictError(
                f"The node {node} is missing, not ready or cordoned, so no server can start on it.",
                f"Start it, and run: kubectl uncordon {node}",
            )

    def _has_lost_its_data(self, place: Place) -> bool:
        """A repeated command must leave the servers alone that the first one has started."""
        if not place.is_metaserver:
            return not (place.is_new or place.has_started)
        successor = self._successors().get(self.metaserver_ids[_ordinal(place)])
        old = self._member(_ordinal(place))
        is_settled = old.state == "voter" and successor in (None, old.node_id)
        return successor == _successor_of(place) or (is_settled and not old.is_up)

    def _successors(self) -> dict[str, str]:
        record = self.release.find(ConfigMap, self.record_name)
        return (record.data if record else None) or {}

    def _check_room(self, node: str, places: Sequence[Place]) -> None:
        """The scheduler prefers a node without a store. If none fits at all, the Pod waits."""
        stores = self.cluster.chunkservers()
        taken = {store.server for store in stores if store.life != "removed"} - {node}
        if len(taken) >= max((pool.replica_count for pool in self.cluster.pools()), default=0):
            return
        nodes = self._nodes()
        for spec in self._specs(places):
            fitting = {name for name, each in nodes.items() if admits(each, spec)}
            if fitting and fitting <= taken:
                raise ConflictError(
                    f"No node is free for the stores of {node}, so two replicas would share one.",
                    "Add a node, and repeat the command. If the node returns with a new disk, give "
                    "--in-place. To share a node, give --accept-risk.",
                )

    def _specs(self, places: Sequence[Place]) -> list[PodSpec]:
        """Of the chunkservers' Pods, except those that wait for a free node (auto_stores.py)."""
        names = {place.name.rpartition("-")[0] for place in places if not place.is_metaserver}
        sets = self.release.api.list(StatefulSet, namespace=self.release.namespace)
        specs = (s.spec.template.spec for s in sets if s.metadata and s.metadata.name in names)
        return [spec for spec in specs if spec and not spec.schedulingGates]

    def _check_majority_without(self, old: ListedMetaserver) -> None:
        voters = [m for m in self.cluster.membership().list().members if m.state == "voter"]
        if 2 * sum(m.is_up and m.node_id != old.node_id for m in voters) <= len(voters):
            raise ConflictError(
                "The metaservers have no majority without the one on this node.",
                "Start those that are down, or see docs/guides/kubernetes-recovering.md.",
            )

    def _member(self, ordinal: int) -> ListedMetaserver:
        address = numeric_address(self.cluster.metaservers[ordinal])
        members = [m for m in self.cluster.membership().list().members if m.grpc_address == address]
        if not members:
            raise NotFoundError(f"No metaserver has the address {address}.", "See `curve health`.")
        return min(members, key=lambda member: member.state == "leaving")

    def _joining(self) -> dict[int, str]:
        """The successors that are no members yet, by ordinal."""
        successors = self._successors()
        members = {member.node_id for member in self.cluster.membership().list().members}
        wanted = {ordinal: successors.get(each) for ordinal, each in enumerate(self.metaserver_ids)}
        return {ordinal: each for ordinal, each in wanted.items() if each and each not in members}

    def _renew(self, place: Place) -> None:
        api, namespace = self.release.api, self.release.namespace
        if place.is_metaserver:
            patch = {"data": {self.metaserver_ids[_ordinal(place)]: _successor_of(place)}}
            api.patch(ConfigMap, self.record_name, patch, namespace=namespace)
        for kind in ("log", "data"):
            with unless_gone():
                api.delete(PersistentVolumeClaim, f"{kind}-{place.name}", namespace=namespace)
        with unless_gone():
            api.delete(Pod, place.name, namespace=namespace, grace_period=0)


def _check_are_down(stores: Sequence[ChunkserverInfo]) -> None:
    for store in (each for each in stores if each.state == "up" and each.life != "removed"):
        raise ConflictError(
            f"The chunkserver {store.name} on {store.server} is up, so its disk is not lost.",
            "If the node has been replaced already, `curve health` shows the progress.",
        )


def _successor_of(place: Place) -> str:
    """A repetition arrives at the same id."""
    assert place.claim.metadata
    return str(uuid.uuid5(uuid.UUID(place.claim.metadata.uid), "successor"))


def _ordinal(place: Place) -> int:
    return int(place.name.rpartition("-")[2])
