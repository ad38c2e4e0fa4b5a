"""Checks each node with a short-lived Pod, and keeps Curve's Pods off the nodes that fail.

A node that fails gets a label which those Pods avoid. No Pod needs a label, so an autoscaler can
add nodes for them, and they start while the operator is away. Invariant: a node gets no label
against a server that has run or has its data there, or against an agent or node plugin that works
or has volumes. Blocks, and raises the Kubernetes client's errors.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping, Sequence

from lightkube import ApiError
from lightkube.models.meta_v1 import ObjectMeta, OwnerReference
from lightkube.resources.core_v1 import Node, PersistentVolumeClaim, Pod

from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, investigate
from kube_operator import fitness
from kube_operator.fitness import Plan, Verdict
from kube_operator.node_life import NodeState, required_terms
from kube_operator.node_probe import AGENT, PLUGIN, ROLES, SERVERS
from kube_operator.objects import controller_of, marks_of, meta, name_of, node_of, volume_of
from kube_operator.places import SELECTED_NODE, Place
from kube_operator.release import COMPONENT_LABEL, Release, unless_gone

PATIENCE_SECONDS = 180.0  # a node that cannot be checked for so long counts as unfit
_REPEAT_SECONDS = 300.0  # of a check that has found a problem
_RETRY_SECONDS = 30.0  # of a check that has ended without an outcome
_STARTS_MAX = 20  # in one pass
_CHECK_LABEL = "curve.storage/check-for"  # on Pods, with the release's name
_IGNORE_LABEL = "curve.storage/ignore-unfit"
# The components that show, by being ready, that a role is in use on their node.
_USERS = {AGENT: ("agent", "share-server"), PLUGIN: ("csi-node",)}
_log = logging.getLogger(__name__)


class NodeChecks:
    def __init__(self, release: Release, plan: Plan, own_pod: str) -> None:
        self._release = release
        self._plan = plan
        self._own_pod = own_pod
        self._started_at = time.time()
        self._due_since: dict[str, float] = {}
        self._tried_at: dict[str, float] = {}
        self._obstacles: dict[str, str] = {}
        self._unchecked: set[str] = set()
        self._unfit: set[str] = set()

    def tend(
        self, nodes: Mapping[str, NodeState], places: Sequence[Place], pods: Sequence[Pod]
    ) -> dict[str, NodeState]:
        """Returns the nodes so that `admits` also refuses a server on those not yet checked."""
        plan = self._plan
        self._run_checks(nodes, pods)
        with_servers = {place.home for place in places}
        others = {name: node for name, node in nodes.items() if name not in with_servers}
        self._unfit = {name for name, node in others.items() if SERVERS in plan.problems(node)}
        self._unchecked = {name for name, node in others.items() if not plan.verdict(node)}
        for name, node in nodes.items():
            with unless_gone():
                self._label(name, node, pods)
        barred = self._unfit | self._unchecked
        return {
            name: fitness.with_label(node, plan.label(SERVERS)) if name in barred else node
            for name, node in nodes.items()
        }

    @property
    def has_newcomer(self) -> bool:
        """Whether a node waits for its first verdict."""
        return not self._unchecked.isdisjoint(self._due_since)

    def admitted(self, claims: Sequence[PersistentVolumeClaim]) -> list[PersistentVolumeClaim]:
        """The claims that may be provisioned. For one on an unfit node, the scheduler is told to
        choose again. Call it after `tend`.
        """
        found = []
        for claim in claims:
            node = marks_of(claim).get(SELECTED_NODE)
            if node in self._unfit and not volume_of(claim):
                self._release.mark(claim, SELECTED_NODE, None)
            elif node not in self._unchecked:
                found.append(claim)
        return found

    def findings(self, nodes: Mapping[str, NodeState]) -> list[Finding]:
        heeded = {name: node for name, node in nodes.items() if _IGNORE_LABEL not in node.labels}
        remedy = (
            "correct that, and wait five minutes for the next check. If a node is not meant for "
            f"Curve, give it the label {_IGNORE_LABEL}=true"
        )
        return [
            reported(
                "node_unfit",
                names[0],
                f"Curve cannot use {fitness.listed(names)}: {problem}",
                do(investigate(remedy)),
            )
            for problem, names in fitness.complaints(self._plan, heeded).items()
        ]

    def is_due(self, name: str, node: NodeState) -> bool:
        if node.ready != "True" or not fitness.is_linux(node) or not self._plan.roles(node):
            return False
        verdict = self._plan.verdict(node)
        if not verdict or verdict.fingerprint != self._plan.fingerprint(name, node):
            return True
        oldest = max(self._started_at, time.time() - _REPEAT_SECONDS)
        return bool(verdict.problems) and verdict.time < oldest

    def close(self) -> None:
        """Deletes the unfinished checks that this Pod has started."""
        for pod in self._check_pods():
            if (owner := controller_of(pod)) and owner.name == self._own_pod:
                self._delete(pod, grace_seconds=0)

    def _check_pods(self) -> list[Pod]:
        release = self._release
        return list(
            release.api.list(Pod, namespace=release.namespace, labels={_CHECK_LABEL: release.name})
        )

    def _run_checks(self, nodes: Mapping[str, NodeState], pods: Sequence[Pod]) -> None:
        now = time.monotonic()
        running = {name_of(pod): pod for pod in self._check_pods()}
        due = {name: node for name, node in nodes.items() if self.is_due(name, node)}
        for name in self._due_since.keys() - due.keys():
            for notes in (self._due_since, self._tried_at, self._obstacles):
                notes.pop(name, None)
        starts = 0
        for name, node in due.items():
            if pod := running.pop(self._pod_name(name, node), None):
                self._due_since.setdefault(name, now)
                if self._collect(name, node, pod):
                    continue
            elif name not in self._tried_at or now > self._tried_at[name] + _RETRY_SECONDS:
                if (starts := starts + 1) > _STARTS_MAX:
                    continue
                self._tried_at[name] = now
                self._start(name, node, pods)
            if now > self._due_since.setdefault(name, now) + PATIENCE_SECONDS:
                self._note_overdue(name, node)
        for pod in running.values():
            self._delete(pod, grace_seconds=0)

    def _pod_name(self, name: str, node: NodeState) -> str:
        return f"{self._release.name}-check-{self._plan.fingerprint(name, node)}"

    def _start(self, name: str, node: NodeState, pods: Sequence[Pod]) -> None:
        release, containers = self._release, self._plan.containers(node)
        metadata = ObjectMeta(
            name=self._pod_name(name, node),
            namespace=release.namespace,
            labels={_CHECK_LABEL: release.name, COMPONENT_LABEL: "node-check"},
            annotations=release.annotations,
            # `kubectl drain` refuses a Pod without a controller.
            ownerReferences=[
                OwnerReference("v1", "Pod", self._own_pod, meta(pod).uid or "", controller=True)
                for pod in pods
                if name_of(pod) == self._own_pod
            ],
        )
        spec = fitness.pod_spec(self._plan.pod, nodeName=name, containers=containers)
        try:
            release.api.create(Pod(metadata=metadata, spec=spec))
        except ApiError as error:  # It must not stop the operator's other duties.
            self._obstacles[name] = str(error.status.message).replace(f' "{metadata.name}"', "")

    def _collect(self, name: str, node: NodeState, pod: Pod) -> bool:
        """Returns whether the Pod has given a verdict."""
        problems = fitness.problems_found_by(pod)
        if problems is None:
            self._obstacles[name] = fitness.obstacle_of(pod)
        else:
            self._keep(name, Verdict(self._plan.fingerprint(name, node), time.time(), problems))
        if problems is not None or (pod.status and pod.status.phase == "Failed"):
            self._delete(pod, grace_seconds=0)
        return problems is not None

    def _note_overdue(self, name: str, node: NodeState) -> None:
        """The check goes on, and its verdict replaces this one."""
        problem = (
            f"The check does not finish ({self._obstacles.get(name, 'its Pod is missing')}). "
            "Correct that, or set the value checkNodes to false."
        )
        problems, verdict = dict.fromkeys(ROLES, problem), self._plan.verdict(node)
        if not verdict or (not verdict.fingerprint and verdict.problems != problems):
            self._keep(name, Verdict("", time.time(), problems))

    def _keep(self, name: str, verdict: Verdict) -> None:
        if verdict.problems:
            _log.warning("a node is unfit", extra={"node": name, **verdict.problems})
        _mark(self._release, name, annotations={self._plan.annotation: verdict.encode()})

    def _label(self, name: str, node: NodeState, pods: Sequence[Pod]) -> None:
        plan = self._plan
        had = {role for role in ROLES if plan.label(role) in node.labels}
        barred = plan.problems(node).keys() - (() if name in self._unfit else {SERVERS})
        here = [pod for pod in pods if node_of(pod) == name] if barred else []
        barred -= {role for role in barred - had - {SERVERS} if self._is_in_use(role, name, here)}
        if barred != had:
            labels = {plan.label(role): "true" if role in barred else None for role in ROLES}
            _mark(self._release, name, labels=labels)
        # Pods that came before the label would fail there for ever.
        avoided = {plan.label(role) for role in barred & had}
        for pod in here:
            asked_for = {each.key for term in required_terms(pod.spec) for each in term}
            if avoided & asked_for and not _is_ready(pod):
                self._delete(pod)

    def _is_in_use(self, role: str, name: str, pods: Sequence[Pod]) -> bool:
        for pod in pods:
            if marks_of(pod).get(COMPONENT_LABEL) in _USERS[role] and _is_ready(pod):
                return True
        status = self._release.api.get(Node, name).status
        volumes = (status.volumesInUse if status else None) or ()
        return any(f"/{self._plan.prefix}^" in each.lower() for each in volumes)

    def _delete(self, pod: Pod, grace_seconds: int | None = None) -> None:
        if not meta(pod).deletionTimestamp:
            self._release.delete_pod(name_of(pod), grace_seconds)


def forget_checks(release: Release, driver_name: str, nodes: Mapping[str, NodeState]) -> None:
    """While checks are off. An old label would remove an agent when they are turned on again."""
    plan = Plan(driver_name.lower(), {}, ())
    labels = dict.fromkeys(map(plan.label, ROLES))
    for name, node in nodes.items():
        if labels.keys() & node.labels.keys():
            _mark(release, name, labels=labels, annotations={plan.annotation: None})


def _mark(release: Release, node: str, **metadata: Mapping[str, str | None]) -> None:
    try:
        release.api.patch(Node, node, {"metadata": metadata})
    except ApiError as error:  # A policy on Nodes must not stop the operator's other duties.
        _log.warning("a node cannot be marked", extra={"node": node, "error": str(error)})


def _is_ready(pod: Pod) -> bool:
    """Judges by the containers, because the Pod's own condition also falls on a silent node."""
    containers = (pod.status.containerStatuses if pod.status else None) or []
    return bool(containers) and all(each.ready for each in containers)
