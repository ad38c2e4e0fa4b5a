"""The one model of a node's life, on which all duties of the operator decide.

Kubernetes has no field that says whether a node will return. `life_of` derives that from the Node,
from the other Nodes, and from what the metaservers hear. Invariant: a node is dead or gone only on
evidence that nothing of Curve runs there. What is unknown counts as silent. Pure, any thread.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from lightkube.models.core_v1 import NodeSelectorRequirement, PodSpec, Taint, Toleration
from lightkube.resources.core_v1 import Node

HOSTNAME_LABEL = "kubernetes.io/hostname"
MANAGED_LABEL = "curve.storage/managed"  # true or false overrides the labels below
# The programs that replace machines, by a label or annotation that they give their nodes.
MANAGERS = {
    "kubernetes.azure.com/cluster": "AKS",
    "cloud.google.com/gke-nodepool": "GKE",
    "eks.amazonaws.com/nodegroup": "EKS",
    "alpha.eksctl.io/nodegroup-name": "EKS",
    "karpenter.sh/nodepool": "Karpenter",
    "doks.digitalocean.com/node-pool": "DOKS",
    "kops.k8s.io/instancegroup": "kOps",
    "cluster.x-k8s.io/machine": "Cluster API",
}
# Rancher gives this to the user's own machines, which it never replaces.
OWN_MACHINE = ("cluster.x-k8s.io/machine", "custom-")  # a key, and the beginning of its value
# The providerIDs of clouds that erase the local disks of a machine when it stops or changes hosts.
_ERASING_CLOUDS = ("aws://", "azure://", "gce://")
SURGE_SECONDS = 3600.0  # for so long a new node can be the successor of a cordoned one
_SIBLING_SECONDS = 10.0  # nodes that register within this time have been started together
# A server tolerates these to return to its data, but such a node gets no new one.
PRESSURE_TAINTS = {f"node.kubernetes.io/{each}-pressure" for each in ("disk", "memory", "pid")}
_DOOM_TAINTS = {
    "curve.storage/doomed",
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
    "ToBeDeletedByClusterAutoscaler",
    "cloud.google.com/impending-node-termination",
    "aws-node-termination-handler/spot-itn",
    "aws-node-termination-handler/asg-lifecycle-termination",
}


class Life(StrEnum):
    SERVING = "serving"  # its taints may still keep a Pod away; see `admits`
    UNREADY = "not ready"  # its kubelet says so, or has not reported yet
    DRAINING = "draining"  # it is cordoned, and expected to return with its disks
    DOOMED = "about to be deleted"
    SILENT = "silent"  # Kubernetes has lost it, but its Pods may run
    DEAD = "dead"  # nothing runs there, but it may return
    GONE = "gone"  # nothing runs there, and its Node is deleted or being deleted


@dataclass(frozen=True, slots=True)
class NodeState:
    """The facts of a Node. They do not change with its heartbeats."""

    ready: str = "True"  # the status of its condition Ready
    is_cordoned: bool = False
    is_terminating: bool = False
    labels: Mapping[str, str] = field(default_factory=dict)
    taints: Sequence[Taint] = ()
    manager: str = ""  # the program that replaces its machine, if there is one
    machine: str = ""  # changes when it registers anew, or is installed anew
    created_at: float = 0.0
    annotations: Mapping[str, str] = field(default_factory=dict)
    kernel: str = ""
    boot_id: str = ""
    has_ephemeral_disks: bool = False  # a boot may find its local disks erased


def state_of(node: Node) -> NodeState:
    metadata, status = node.metadata, node.status
    assert metadata
    conditions = (status.conditions if status else None) or []
    provider = (node.spec.providerID if node.spec else None) or ""
    return NodeState(
        ready=next((each.status for each in conditions if each.type == "Ready"), ""),
        is_cordoned=bool(node.spec and node.spec.unschedulable),
        is_terminating=bool(metadata.deletionTimestamp),
        labels=metadata.labels or {},
        taints=(node.spec.taints if node.spec else None) or (),
        manager=_manager({**(metadata.annotations or {}), **(metadata.labels or {})}),
        machine=f"{metadata.uid}/{status.nodeInfo.machineID if status and status.nodeInfo else ''}",
        created_at=metadata.creationTimestamp.timestamp() if metadata.creationTimestamp else 0.0,
        annotations=metadata.annotations or {},
        kernel=status.nodeInfo.kernelVersion if status and status.nodeInfo else "",
        boot_id=status.nodeInfo.bootID if status and status.nodeInfo else "",
        has_ephemeral_disks=provider.startswith(_ERASING_CLOUDS),
    )


def _manager(marks: Mapping[str, str]) -> str:
    declared = marks.get(MANAGED_LABEL, "").lower()
    own_key, own_beginning = OWN_MACHINE
    keys = marks.keys() - ({own_key} if marks.get(own_key, "").startswith(own_beginning) else set())
    known = (manager for key, manager in MANAGERS.items() if key in keys and declared != "false")
    return next(known, "a program" if declared == "true" else "")


def life_of(name: str, nodes: Mapping[str, NodeState], is_heard: bool | None, now: float) -> Life:
    """`nodes` must be complete. `is_heard` says whether the metaservers hear a service on that
    node, and is None if that is not known. `now` is in seconds since 1970.
    """
    node = nodes.get(name)
    if node is None or node.ready == "Unknown":
        if is_heard is not False:
            return Life.SILENT
        return Life.GONE if node is None or _is_being_deleted(node) else Life.DEAD
    if _is_being_deleted(node) or (node.is_cordoned and _has_successor(node, nodes, now)):
        return Life.DOOMED
    if node.is_cordoned:
        return Life.DRAINING
    return Life.SERVING if _serves(node) else Life.UNREADY


def _is_being_deleted(node: NodeState) -> bool:
    return node.is_terminating or any(taint.key in _DOOM_TAINTS for taint in node.taints)


def _serves(node: NodeState) -> bool:
    return node.ready == "True" and not node.is_cordoned and not _is_being_deleted(node)


def _has_successor(node: NodeState, nodes: Mapping[str, NodeState], now: float) -> bool:
    """A provider only cordons the node that it replaces, as for a reboot, but adds one first."""
    since = max(now - SURGE_SECONDS, node.created_at + _SIBLING_SECONDS)
    return bool(node.manager) and any(
        each.manager == node.manager and each.created_at > since and _serves(each)
        for each in nodes.values()
    )


def admits(node: NodeState, pod: PodSpec) -> bool:
    """Whether the node serves, and its labels and taints let the scheduler put this Pod there."""
    if not (_serves(node) and _has_required_labels(node, pod)):
        return False
    return not any(_keeps_away(taint, pod) for taint in node.taints)


def _has_required_labels(node: NodeState, pod: PodSpec) -> bool:
    if not (pod.nodeSelector or {}).items() <= node.labels.items():
        return False
    terms = required_terms(pod)
    for term in terms:
        if all(_matches(each, node.labels) for each in term):
            return True
    return not terms


def _keeps_away(taint: Taint, pod: PodSpec) -> bool:
    if taint.effect == "PreferNoSchedule":
        return False
    is_tolerated = any(tolerates(each, taint) for each in pod.tolerations or ())
    return taint.key in PRESSURE_TAINTS or not is_tolerated


def required_terms(pod: PodSpec | None) -> list[list[NodeSelectorRequirement]]:
    """The terms of the Pod's node affinity. A node must meet all requirements of one term."""
    affinity = pod.affinity.nodeAffinity if pod and pod.affinity else None
    required = affinity.requiredDuringSchedulingIgnoredDuringExecution if affinity else None
    return [term.matchExpressions or [] for term in required.nodeSelectorTerms] if required else []


def _matches(wanted: NodeSelectorRequirement, labels: Mapping[str, str]) -> bool:
    found = labels.get(wanted.key) in wanted.values if wanted.values else wanted.key in labels
    return found != (wanted.operator in ("NotIn", "DoesNotExist"))


def tolerates(toleration: Toleration, taint: Taint) -> bool:
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.operator == "Exists":
        return not toleration.key or toleration.key == taint.key
    return (toleration.key, toleration.value or "") == (taint.key, taint.value or "")
