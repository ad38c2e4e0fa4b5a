"""One Helm release of the chart, as the operator reads it from the Kubernetes API.

Owns the names and labels that the operator shares with the chart's templates. Every call blocks,
and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, TypeVar

from lightkube import ApiError, Client
from lightkube.core.client import LabelSelector
from lightkube.models.core_v1 import PodSpec
from lightkube.models.meta_v1 import ObjectMeta, OwnerReference
from lightkube.operators import in_
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.coordination_v1 import Lease
from lightkube.resources.core_v1 import ConfigMap, Node, PersistentVolumeClaim, Pod, Secret
from lightkube.resources.policy_v1 import PodDisruptionBudget
from lightkube.types import PatchType

from kube_operator.node_life import NodeState, state_of
from kube_operator.objects import Object, marks_of, meta, name_of

INSTANCE_LABEL = "app.kubernetes.io/instance"
COMPONENT_LABEL = "app.kubernetes.io/component"
SERVERS = ["metaserver", "chunkserver"]  # components
_VALUES_ANNOTATION = "curve.storage/values-digest"
_Named = TypeVar("_Named", ConfigMap, Lease, PersistentVolumeClaim, PodDisruptionBudget, Secret)


@contextlib.contextmanager
def unless_gone() -> Iterator[None]:
    """Ends the block if an object does not exist."""
    try:
        yield
    except ApiError as error:
        if error.status.code != 404:
            raise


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

    def protect(self, claims: Iterable[PersistentVolumeClaim]) -> None:
        """Gives `annotations` to the claims that lack them. The user's own values stay."""
        for claim in claims:
            for key in self.annotations.keys() - marks_of(claim).keys():
                self.mark(claim, key, self.annotations[key])

    def metadata(self, name: str) -> ObjectMeta:
        return ObjectMeta(
            name=name, namespace=self.namespace, labels=self.labels, annotations=self.annotations
        )

    def owned(self, name: str, owner_name: str) -> ObjectMeta | None:
        """For an object that is deleted with a ConfigMap of the chart; None while that is missing.
        It is also the controller, without which `kubectl drain` refuses a Pod.
        """
        if not (uid := meta(self.find(ConfigMap, owner_name)).uid):
            return None
        metadata = self.metadata(name)
        metadata.ownerReferences = [
            OwnerReference("v1", "ConfigMap", owner_name, uid, controller=True)
        ]
        return metadata

    def find(self, kind: type[_Named], name: str) -> _Named | None:
        with unless_gone():
            return self.api.get(kind, name, namespace=self.namespace)
        return None

    def nodes(self) -> dict[str, NodeState]:
        return {name_of(node): state_of(node) for node in self.api.list(Node)}

    def patch(self, kind: Any, name: str, patch: object, *, as_merge: bool = False) -> None:
        """Without `as_merge`, Kubernetes merges lists by their keys."""
        style = PatchType.MERGE if as_merge else PatchType.STRATEGIC
        self.api.patch(kind, name, patch, namespace=self.namespace, patch_type=style)

    def mark(self, target: Object, key: str, value: str | None, kind: str = "annotations") -> None:
        """Sets or removes an annotation or a label of an object in the namespace."""
        found = meta(target)
        if (getattr(found, kind) or {}).get(key) != value:
            try:
                patch = {"metadata": {"uid": found.uid, kind: {key: value}}}
                self.patch(type(target), name_of(target), patch)
            except ApiError as error:  # unless it is gone, or another object has its name by now
                if error.status.code != 404 and "metadata.uid" not in str(error):
                    raise

    def delete_pod(self, name: str, grace_seconds: int | None = None) -> None:
        with unless_gone():
            self.api.delete(Pod, name, namespace=self.namespace, grace_period=grace_seconds)

    def delete_claim(self, claim: PersistentVolumeClaim) -> None:
        """Once a claim is being deleted, its name may belong to a new one at any moment."""
        if not meta(claim).deletionTimestamp:
            with unless_gone():
                self.api.delete(PersistentVolumeClaim, name_of(claim), namespace=self.namespace)

    def server_claims(self) -> list[PersistentVolumeClaim]:
        labels: LabelSelector = {INSTANCE_LABEL: self.name, COMPONENT_LABEL: in_(SERVERS)}
        return list(self.api.list(PersistentVolumeClaim, namespace=self.namespace, labels=labels))

    def pods(self) -> list[Pod]:
        labels: LabelSelector = {**self.labels}
        return list(self.api.list(Pod, namespace=self.namespace, labels=labels))

    def statefulsets(self) -> dict[str, StatefulSet]:
        """The servers' StatefulSets, by name. Kubernetes itself restarts the gateways."""
        labels: LabelSelector = {**self.labels}
        listed = self.api.list(StatefulSet, namespace=self.namespace, labels=labels)
        return {name_of(each): each for each in listed if _component(each) in SERVERS}

    def are_applied(self, statefulsets: Iterable[StatefulSet]) -> bool:
        """Whether all StatefulSets have this operator's values, which is not so while Helm is
        between two revisions.
        """
        return self.statefulset_count == sum(
            marks_of(each).get(_VALUES_ANNOTATION) == self.values_digest
            for each in statefulsets
            if each.status and each.status.observedGeneration == meta(each).generation
        )


def pod_spec_of(statefulset: StatefulSet) -> PodSpec:
    assert statefulset.spec.template.spec
    return statefulset.spec.template.spec


def _component(statefulset: StatefulSet) -> str:
    return str((statefulset.spec.selector.matchLabels or {}).get(COMPONENT_LABEL))


def pod_names(statefulsets: Iterable[StatefulSet], component: str = "") -> set[str]:
    return {
        f"{name_of(each)}-{ordinal}"
        for each in statefulsets
        if component in ("", _component(each))
        for ordinal in range(each.spec.replicas or 0)
    }
