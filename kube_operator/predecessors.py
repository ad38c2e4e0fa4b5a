"""Stops the operators of earlier revisions, which then give up their Lease.

The Deployment keeps an old Pod until the new one is ready, which is at the end of an upgrade. No
other strategy would do: Helm does not wait for a Deployment whose only Pod may be unavailable, and
Recreate waits for ever for a Pod on a dead node. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

from collections.abc import Sequence

from lightkube.core.client import LabelSelector
from lightkube.resources.apps_v1 import ReplicaSet
from lightkube.resources.core_v1 import Pod

from kube_operator.objects import controller_of, has_ended, marks_of, meta, name_of
from kube_operator.release import COMPONENT_LABEL, Release

_REVISION_ANNOTATION = "deployment.kubernetes.io/revision"


def stop_predecessors(release: Release, pods: Sequence[Pod], own_pod: str) -> bool:
    """Scales their ReplicaSets to zero. Returns whether one of them may still act."""
    acting = (pod for pod in pods if not (has_ended(pod) or meta(pod).deletionTimestamp))
    operators = (pod for pod in acting if marks_of(pod).get(COMPONENT_LABEL) == "operator")
    owners = {name_of(pod): owner.name for pod in operators if (owner := controller_of(pod))}
    if len(owners) < 2 or own_pod not in owners:
        return False
    labels: LabelSelector = {**release.labels, COMPONENT_LABEL: "operator"}
    listed = release.api.list(ReplicaSet, namespace=release.namespace, labels=labels)
    revisions = {name_of(each): int(marks_of(each).get(_REVISION_ANNOTATION, 0)) for each in listed}
    own = revisions.get(owners[own_pod], 0)
    earlier = {name for name in owners.values() if revisions.get(name, own) < own}
    for name in earlier:
        release.patch(ReplicaSet.Scale, name, {"spec": {"replicas": 0}}, as_merge=True)
    return bool(earlier)
