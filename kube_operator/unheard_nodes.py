"""Finds the nodes that cannot mount volumes because they do not reach the metaservers.

A node without the cluster's DNS or without a route to the Services cannot report that itself, and
its Pods may look ready. The operator therefore compares the Pods that Kubernetes runs with the
services that the leader hears. Blocks for a few seconds at most; any thread.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

from lightkube.resources.core_v1 import Pod

from curve_py.base.command_text import command_text
from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, investigate, otherwise
from curve_py.service.meta_client import MetaClient
from kube_operator.hearing import heard_nodes
from kube_operator.node_life import NodeState
from kube_operator.objects import marks_of, meta, name_of, node_of
from kube_operator.release import COMPONENT_LABEL
from kube_operator.servers.snapshot import Snapshot

_SERVICES = {"csi-node": "node plugin", "agent": "agent"}  # their components have the same names
_DRIVERS = "csi.volume.kubernetes.io/nodeid"  # the kubelet's note of the plugins that it has found
_START_SECONDS = 60.0


def unheard_findings(client: MetaClient, seen: Snapshot, driver_name: str) -> Iterator[Finding]:
    """One for each node. A node that is not ready has a finding only if it has volumes."""
    named: set[str] = set()
    for service, words in _SERVICES.items():
        pods = {
            node_of(pod): pod
            for pod in seen.pods
            if marks_of(pod).get(COMPONENT_LABEL) == service and _is_due(seen, pod, driver_name)
        }
        for node, is_heard in heard_nodes(client, sorted(pods.keys() - named), service).items():
            if is_heard is False:
                named.add(node)
                yield _finding(node, words, pods[node])


def _is_due(seen: Snapshot, pod: Pod, driver_name: str) -> bool:
    """Whether the Pod is stuck in its start, or the kubelet already sends mounts to its node."""
    node, created = seen.nodes.get(node_of(pod)), meta(pod).creationTimestamp
    if not (node and node.ready == "True" and created) or meta(pod).deletionTimestamp:
        return False
    is_running = pod.status and pod.status.phase == "Running"
    has_had_time = seen.time - created.timestamp() >= _START_SECONDS
    return has_had_time and (not is_running or _has_driver(node, driver_name))


def _has_driver(node: NodeState, driver_name: str) -> bool:
    return json.dumps(driver_name) in node.annotations.get(_DRIVERS, "")


def _finding(node: str, words: str, pod: Pod) -> Finding:
    namespace, name = meta(pod).namespace, name_of(pod)
    describe = command_text("kubectl -n {} describe pod {}", namespace, name)
    logs = command_text("kubectl -n {} logs {} --all-containers", namespace, name)
    network = f"check that {node} reaches the cluster's DNS, and the metaservers' Services"
    return reported(
        "node_cannot_mount",
        node,
        f"The metaservers do not hear the {words} on {node}, so new Pods there cannot mount "
        "Curve's volumes.",
        do(investigate(network)),
        otherwise(investigate(f"see `{describe}` and `{logs}`")),
    )
