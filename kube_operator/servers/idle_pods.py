"""Keeps the two kinds of idle Pods that stand in for servers.

A *drain guard* runs on each node whose deletion could take an only copy of data. A drain waits only
for the Pods that it finds when it begins, and a server that restarts has no Pod for some seconds.
A guard never restarts, and its own disruption budget is always closed.

A *placeholder* stands for the servers of one kind and node that find no free node. An autoscaler
adds a node only for a Pod that cannot be scheduled, and Karpenter ignores the servers because
their budget is closed. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lightkube import ApiError
from lightkube.models import core_v1 as core
from lightkube.models.meta_v1 import LabelSelector, LabelSelectorRequirement
from lightkube.resources.core_v1 import Pod
from lightkube.resources.policy_v1 import PodDisruptionBudget

from kube_operator.events import record_event
from kube_operator.node_life import HOSTNAME_LABEL, PRESSURE_TAINTS
from kube_operator.objects import has_ended, marks_of, meta, name_of, node_of
from kube_operator.places import Place
from kube_operator.release import COMPONENT_LABEL, Release, unless_gone
from kube_operator.servers.evictions import keep_budget
from kube_operator.servers.snapshot import Snapshot

_GUARD = "drain-guard"
_PLACEHOLDER = "-placeholder"  # the end of its name, and of its component
_MORE_THAN_ALL_NODES = 100_000
_GUARD_RESOURCES = {"requests": {"cpu": "1m", "memory": "8Mi"}}  # for the values of an older chart


def _of_component(pods: Sequence[Pod], ending: str) -> dict[str, Pod]:
    return {name_of(p): p for p in pods if marks_of(p).get(COMPONENT_LABEL, "").endswith(ending)}


def _is_over(pod: Pod) -> bool:
    return has_ended(pod) or bool(meta(pod).deletionTimestamp)


def guarded_nodes(pods: Sequence[Pod]) -> set[str]:
    """Kubernetes evicts a pending Pod despite its budget."""
    guards = (pod for pod in _of_component(pods, _GUARD).values() if not _is_over(pod))
    return {node_of(pod) for pod in guards if pod.status and pod.status.phase == "Running"}


@dataclass(frozen=True, slots=True)
class IdlePods:
    release: Release
    owner_name: str  # of a ConfigMap of the chart, so that an uninstall deletes them
    seen: Snapshot
    guard_resources: Mapping[str, Any] | None

    def keep_guards(self, nodes: Mapping[str, Place]) -> dict[str, ApiError]:
        """Returns by node why Kubernetes has refused a guard."""
        release, seen, refusals = self.release, self.seen, {}
        found = _of_component(seen.pods, _GUARD)
        budget = self.owner_name.removesuffix("servers") + _GUARD
        wanted = {
            f"{budget}-{hashlib.sha256(node.encode()).hexdigest()[:10]}": place
            for node, place in nodes.items()
        }
        if wanted:
            spec = {"minAvailable": len(wanted.keys() | found.keys())}
            selector = {"matchLabels": {**release.labels, COMPONENT_LABEL: _GUARD}}
            keep_budget(release, budget, self.owner_name, spec, selector)
        elif release.find(PodDisruptionBudget, budget):
            with unless_gone():
                release.api.delete(PodDisruptionBudget, budget, namespace=release.namespace)
        for name, pod in found.items():
            if name not in wanted or _is_over(pod):
                release.delete_pod(name, grace_seconds=0)
            elif pod.spec and pod.spec.containers[0].image != (
                image := seen.spec_of(wanted[name]).containers[0].image
            ):  # this restarts the container, but not the Pod
                patch = {"spec": {"containers": [{"name": _GUARD, "image": image}]}}
                with unless_gone():
                    release.patch(Pod, name, patch)
        for name, place in wanted.items():
            if name in found:
                continue
            server = seen.spec_of(place)
            resources = core.ResourceRequirements(**(self.guard_resources or _GUARD_RESOURCES))
            idle = _idle_spec([_GUARD], server, resources)
            idle.nodeName, idle.priorityClassName = place.node, server.priorityClassName
            if error := self._create(name, _GUARD, idle):
                refusals[place.node] = error
        return refusals

    def keep_placeholders(self, homeless: Sequence[Place]) -> None:
        """One that has got a node stays until its servers may go there, so no further node is
        added. It is useless on the node of another server, which had no Pod just then.
        """
        groups: dict[tuple[str, str], list[Place]] = {}
        for place in sorted(homeless, key=lambda each: each.name):
            groups.setdefault((place.component, place.node), []).append(place)
        wanted = {group[0].name + _PLACEHOLDER: group for group in groups.values()}
        for name, pod in _of_component(self.seen.pods, _PLACEHOLDER).items():
            kinds = {place.component for place in wanted.pop(name, ())}
            taken = {
                place.node for place in self.seen.places if place.node and place.component in kinds
            }
            if not kinds or has_ended(pod) or node_of(pod) in taken:
                self.release.delete_pod(name, grace_seconds=0)
        for name, [first, *others] in wanted.items():
            spec = self._placeholder_spec(
                self.seen.spec_of(first), first.component, 1 + len(others)
            )
            if error := self._create(name, first.component + _PLACEHOLDER, spec):
                api = self.release.api
                record_event(api, first.claim, "PlaceholderRefused", str(error), is_warning=True)

    def _create(self, name: str, component: str, spec: core.PodSpec) -> ApiError | None:
        """A refusal, as by a quota, must not end the pass."""
        if metadata := self.release.owned(name, self.owner_name):
            metadata.labels = {**self.release.labels, COMPONENT_LABEL: component}
            try:
                self.release.api.create(Pod(metadata=metadata, spec=spec))
            except ApiError as error:
                return error
        return None

    def _placeholder_spec(self, server: core.PodSpec, kind: str, count: int) -> core.PodSpec:
        """It has no priority class, so it displaces no Pod. It has no anti-affinity either: that
        would bar a server from its node, and the scheduler would not look again for five minutes.
        """
        names = [f"{kind}-{number}" for number in range(count)]
        spec = _idle_spec(names, server, server.containers[0].resources)
        spec.tolerations = [t for t in server.tolerations or () if t.key not in PRESSURE_TAINTS]
        spec.nodeSelector = server.nodeSelector
        spec.affinity = core.Affinity(server.affinity.nodeAffinity if server.affinity else None)
        # With fewer nodes than `minDomains`, a skew of 1 allows one of these Pods on each node.
        peers = [LabelSelectorRequirement(COMPONENT_LABEL, "In", [kind, kind + _PLACEHOLDER])]
        spec.topologySpreadConstraints = [
            core.TopologySpreadConstraint(
                maxSkew=1,
                topologyKey=HOSTNAME_LABEL,
                whenUnsatisfiable="DoNotSchedule",
                labelSelector=LabelSelector(peers, self.release.labels),
                minDomains=_MORE_THAN_ALL_NODES,
            )
        ]
        return spec


def _idle_spec(
    names: Sequence[str], server: core.PodSpec, resources: core.ResourceRequirements | None
) -> core.PodSpec:
    """It tolerates no more than the server: Karpenter ignores a Pod that tolerates its taint."""
    containers = [
        core.Container(
            name=name,
            image=server.containers[0].image,
            imagePullPolicy=server.containers[0].imagePullPolicy,
            command=["sleep", "infinity"],
            resources=resources,
            securityContext=core.SecurityContext(
                allowPrivilegeEscalation=False, capabilities=core.Capabilities(drop=["ALL"])
            ),
        )
        for name in names
    ]
    return core.PodSpec(
        containers=containers,
        tolerations=server.tolerations,
        imagePullSecrets=server.imagePullSecrets,
        securityContext=server.securityContext,
        automountServiceAccountToken=False,
        terminationGracePeriodSeconds=1,
    )
