"""Decides which Pods may leave a dead node. failover.py acts on it. Pure, any thread."""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass

from lightkube.models.core_v1 import Taint, Toleration
from lightkube.resources.coordination_v1 import Lease
from lightkube.resources.core_v1 import Pod

from kube_operator.node_life import Life, NodeState, life_of, tolerates
from kube_operator.objects import controller_of, marks_of, meta

OPT_OUT = "curve.storage/node-failover"  # an annotation or a label of a Pod, with the value false
_UNREACHABLE = Taint("NoExecute", "node.kubernetes.io/unreachable")
# Kubernetes adds this to each Pod that has no such toleration, so it is not the user's choice.
_INJECTED = Toleration("NoExecute", _UNREACHABLE.key, "Exists", tolerationSeconds=300)
_TOGETHER_SECONDS = 15.0  # kubelets renew their Leases every 10 s, each at its own moment


@dataclass(frozen=True, slots=True)
class Tenant:
    """A Pod on a silent node that has volumes of Curve."""

    pod: Pod
    handles: frozenset[str]
    obstacle: str  # why it stays; empty if it may move


def node_obstacle(
    name: str,
    nodes: Mapping[str, NodeState],
    is_heard: bool | None,
    renewals: Mapping[str, float],
    returning: Set[str],
    now: float,
) -> str:
    """Why all Pods of a node stay; empty if they may leave.

    `renewals` has each node's `renewed_at`. The `returning` nodes were Unknown a moment ago.
    """
    life = life_of(name, nodes, is_heard, now)
    if life is Life.SILENT and is_heard:
        return "Curve's services on the node still run, or did so seconds ago"
    if life is Life.SILENT:
        return "the metaservers cannot tell whether the node runs (see `curve health`)"
    if life not in (Life.DEAD, Life.GONE):
        return f"the node is {life}"
    # Nodes that lose the control plane together turn Unknown one by one. Their Leases show it.
    # They also return one by one, and the last of them is not dead either.
    lost = set(returning & nodes.keys())
    lost |= {each for each, state in nodes.items() if state.ready == "Unknown"}
    if name in nodes and name in renewals:
        until = renewals[name] + _TOGETHER_SECONDS
        lost |= {each for each in nodes.keys() & renewals.keys() if renewals[each] < until}
    if 2 * len(lost) >= len(nodes):
        return "half of the nodes or more have stopped reporting, so the network may be at fault"
    return ""


def renewed_at(lease: Lease) -> float:
    """Seconds since 1970. It prefers the API server's clock, since those of nodes can differ."""
    writes = meta(lease).managedFields or ()
    own = lease.spec.renewTime if lease.spec else None
    latest = max((each.time for each in writes if each.time), default=own)
    return latest.timestamp() if latest else 0.0


def pod_obstacle(pod: Pod) -> str:
    """Why the Pod stays on a dead node, whatever its volumes are; empty if it may move."""
    assert pod.spec
    if marks_of(pod).get(OPT_OUT, "").lower() == "false":
        return f"it has {OPT_OUT}=false"
    if not (owner := controller_of(pod)) or owner.kind in ("DaemonSet", "Node"):
        return "no controller would start it on another node"
    chosen = [
        each.tolerationSeconds
        for each in pod.spec.tolerations or ()
        if tolerates(each, _UNREACHABLE) and each != _INJECTED
    ]
    if None in chosen:
        return "it tolerates an unreachable node for ever"
    # Kubernetes counts those seconds, and then marks the Pod for deletion.
    if any(chosen) and not meta(pod).deletionTimestamp:
        return "its tolerationSeconds have not passed"
    return ""


def movable(tenants: Sequence[Tenant]) -> list[Tenant]:
    """The tenants that may move, and share no volume with a tenant that stays."""
    moving = [each for each in tenants if not each.obstacle]
    while True:
        kept = {handle for each in tenants if each not in moving for handle in each.handles}
        still = [each for each in moving if not each.handles & kept]
        if still == moving:
            return moving
        moving = still
