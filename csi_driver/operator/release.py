"""One Helm release of the chart, as the operator reads it from the Kubernetes API.

Owns the names and labels that the operator shares with the chart's templates. Every call blocks,
and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Literal, TypeVar

from lightkube import ApiError, Client
from lightkube.core.client import LabelSelector
from lightkube.models.core_v1 import PodSpec
from lightkube.models.meta_v1 import ObjectMeta, OwnerReference
from lightkube.operators import in_
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import ConfigMap, Node, PersistentVolumeClaim, Pod, Secret

from csi_driver.operator.node_life import NodeState, state_of

Component = Literal["metaserver", "chunkserver"]

INSTANCE_LABEL = "app.kubernetes.io/instance"
COMPONENT_LABEL = "app.kubernetes.io/component"
CLAIM_ANNOTATION, CLAIM_HAS_GROWN = "curve.storage/claim", "grown"  # on Pods (claim_growth.py)
_ZONE_LABEL = "curve.storage/zone"
_VALUES_ANNOTATION = "curve.storage/values-digest"
_Named = TypeVar("_Named", ConfigMap, PersistentVolumeClaim, Secret)


@dataclass(frozen=True, slots=True)
class ServerPod:
    """A place in a StatefulSet of servers. Its Pod may be missing for a moment."""

    name: str
    component: Component
    zone: str = ""
    node: str = ""
    ip: str = ""
    is_running: bool = False  # The server's container runs, and the Pod is not being deleted.
    is_outdated: bool = False  # Its template or its claim has changed, and it is not being deleted.


@contextlib.contextmanager
def unless_gone() -> Iterator[None]:
    """Ends the block if an object does not exist."""
    try:
        yield
    except ApiError as error:
        if error.status.code != 404:
            raise


class NotAppliedError(Exception):
    """The StatefulSets are not those of this operator's revision of the release."""


@dataclass(frozen=True, slots=True)
class Release:
    api: Client
    namespace: str
    name: str  # of the Helm release
    values_digest: str  # The chart writes it on the operator and on every StatefulSet.
    statefulset_count: int

    @property
    def labels(self) -> dict[str, str]:
        """For the objects that the operator creates."""
        return {"app.kubernetes.io/name": "curve", INSTANCE_LABEL: self.name}

    @property
    def annotations(self) -> dict[str, str]:
        """For the same objects. Argo CD can take them for its own by their labels, and would then
        delete them because the chart does not render them.
        """
        return {
            "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
            "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
        }

    def metadata(self, name: str) -> ObjectMeta:
        return ObjectMeta(
            name=name, namespace=self.namespace, labels=self.labels, annotations=self.annotations
        )

    def find(self, kind: type[_Named], name: str) -> _Named | None:
        with unless_gone():
            return self.api.get(kind, name, namespace=self.namespace)
        return None

    def nodes(self) -> dict[str, NodeState]:
        listed = self.api.list(Node)
        return {node.metadata.name or "": state_of(node) for node in listed if node.metadata}

    def delete_pod(self, name: str, grace_seconds: int | None = None) -> None:
        with unless_gone():
            self.api.delete(Pod, name, namespace=self.namespace, grace_period=grace_seconds)

    def delete_claim(self, claim: PersistentVolumeClaim) -> None:
        """Once a claim is being deleted, its name may belong to a new one at any moment."""
        assert claim.metadata
        if not claim.metadata.deletionTimestamp:
            with unless_gone():
                self.api.delete(
                    PersistentVolumeClaim, claim.metadata.name or "", namespace=self.namespace
                )

    def server_claims(self) -> list[PersistentVolumeClaim]:
        servers = in_(["metaserver", "chunkserver"])
        labels: LabelSelector = {INSTANCE_LABEL: self.name, COMPONENT_LABEL: servers}
        return list(self.api.list(PersistentVolumeClaim, namespace=self.namespace, labels=labels))

    def pods(self) -> list[Pod]:
        labels: LabelSelector = {**self.labels}
        return list(self.api.list(Pod, namespace=self.namespace, labels=labels))

    def statefulsets(self) -> dict[str, StatefulSet]:
        labels: LabelSelector = {**self.labels}
        listed = self.api.list(StatefulSet, namespace=self.namespace, labels=labels)
        return {each.metadata.name or "": each for each in listed if each.metadata}

    def server_pods(self) -> list[ServerPod]:
        """Raises NotAppliedError while Helm is between two revisions."""
        sets = [each for each in self.statefulsets().values() if self._is_applied(each)]
        if len(sets) != self.statefulset_count:
            raise NotAppliedError
        pods = {pod.metadata.name: pod for pod in self.pods() if pod.metadata}
        return [server for each in sets for server in _servers_of(each, pods)]

    def _is_applied(self, statefulset: StatefulSet) -> bool:
        metadata, status = statefulset.metadata, statefulset.status
        assert metadata
        return (
            (metadata.annotations or {}).get(_VALUES_ANNOTATION) == self.values_digest
            and status is not None
            and status.observedGeneration == metadata.generation
        )


def controlled_by(owner: ConfigMap) -> OwnerReference:
    """The object is deleted with its owner. `kubectl drain` refuses a Pod without a controller."""
    assert owner.metadata
    name, uid = owner.metadata.name or "", owner.metadata.uid or ""
    return OwnerReference("v1", "ConfigMap", name, uid, controller=True)


def pod_spec_of(statefulset: StatefulSet) -> PodSpec:
    assert statefulset.spec.template.spec
    return statefulset.spec.template.spec


def _servers_of(statefulset: StatefulSet, pods: dict[str | None, Pod]) -> list[ServerPod]:
    assert statefulset.metadata
    assert statefulset.spec
    assert statefulset.status
    kind = (statefulset.spec.selector.matchLabels or {})[COMPONENT_LABEL]
    component: Component = "metaserver" if kind == "metaserver" else "chunkserver"
    servers = []
    for ordinal in range(statefulset.spec.replicas or 0):
        name = f"{statefulset.metadata.name}-{ordinal}"
        pod = pods.get(name)
        if not (pod and pod.metadata and pod.spec and pod.status) or pod.metadata.deletionTimestamp:
            servers.append(ServerPod(name, component))
            continue
        labels = pod.metadata.labels or {}
        containers = pod.status.containerStatuses or []
        is_current = labels["controller-revision-hash"] == statefulset.status.updateRevision
        has_grown = (pod.metadata.annotations or {}).get(CLAIM_ANNOTATION) == CLAIM_HAS_GROWN
        servers.append(
            ServerPod(
                name,
                component,
                zone=labels.get(_ZONE_LABEL, ""),
                node=pod.spec.nodeName or "",
                ip=pod.status.podIP or "",
                is_running=any(each.state and each.state.running for each in containers),
                is_outdated=has_grown or not is_current,
            )
        )
    return servers
