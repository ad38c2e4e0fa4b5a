"""Stops the operators of earlier revisions, so that only one acts.

The Deployment keeps an old Pod until the new one is ready, which is at the end of an upgrade. No
other strategy would do: Helm does not wait for a Deployment whose only Pod may be unavailable, and
Recreate waits for ever for a Pod on a dead node. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Sequence

from lightkube.core.client import LabelSelector
from lightkube.resources.apps_v1 import ReplicaSet
from lightkube.resources.core_v1 import Pod
from lightkube.types import PatchType

from csi_driver.operator.release import COMPONENT_LABEL, Release

_REVISION_ANNOTATION = "deployment.kubernetes.io/revision"


def stop_predecessors(release: Release, pods: Sequence[Pod], own_pod: str) -> bool:
    """Scales their ReplicaSets to zero. Returns whether one of them may still act."""
    owners = {
        pod.metadata.name: owner.name
        for pod in pods
        if pod.metadata and _is_acting_operator(pod)
        for owner in pod.metadata.ownerReferences or []
    }
    if len(owners) < 2 or own_pod not in owners:
        return False
    labels: LabelSelector = {**release.labels, COMPONENT_LABEL: "operator"}
    revisions = {
        each.metadata.name: int((each.metadata.annotations or {}).get(_REVISION_ANNOTATION, 0))
        for each in release.api.list(ReplicaSet, namespace=release.namespace, labels=labels)
        if each.metadata
    }
    own = revisions.get(owners[own_pod], 0)
    earlier = {name for name in owners.values() if revisions.get(name, own) < own}
    for name in earlier:
        release.api.patch(
            ReplicaSet.Scale,
            name,
            {"spec": {"replicas": 0}},
            namespace=release.namespace,
            patch_type=PatchType.MERGE,
        )
    return bool(earlier)


def _is_acting_operator(pod: Pod) -> bool:
    assert pod.metadata
    has_ended = pod.status and pod.status.phase in ("Failed", "Succeeded")
    is_operator = (pod.metadata.labels or {}).get(COMPONENT_LABEL) == "operator"
    return is_operator and not has_ended and not pod.metadata.deletionTimestamp
