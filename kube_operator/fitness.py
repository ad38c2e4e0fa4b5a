"""Decides which parts of Curve a node can run, from its facts and from the Pod that checks it.

The chart describes that Pod, with a container for each role of node_probe.py, and the groups of
Pods that need nodes (templates/_checks.tpl). A verdict is kept as an annotation of the Node. Pure.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import Any

from lightkube.models.core_v1 import ContainerStatus, PodSpec
from lightkube.resources.core_v1 import Pod

from curve_py.host.doctor import kernel_version, probe_kernel
from kube_operator.node_life import NodeState, admits
from kube_operator.node_probe import AGENT, ROLES, SERVERS, UNFIT, problem_of

_MESSAGE_CHARACTERS_MAX = 400
_NAMES_MAX = 5


@dataclass(frozen=True, slots=True)
class Need:
    """A group of the chart's Pods."""

    name: str
    role: str
    nodes_min: int
    scheduling: PodSpec  # only its selector and tolerations
    uses_host_directory: bool

    def selects(self, node: NodeState) -> bool:
        """Ignores taints, because a new node has some that go away at any moment."""
        return (self.scheduling.nodeSelector or {}).items() <= node.labels.items()

    def may_use(self, node: NodeState) -> bool:
        return admits(node, self.scheduling)


@dataclass(frozen=True, slots=True)
class Verdict:
    fingerprint: str  # empty if the check has not finished
    time: float  # seconds since 1970
    problems: Mapping[str, str]  # cause and remedy, by role

    def encode(self) -> str:
        return json.dumps(asdict(self))


@dataclass(frozen=True, slots=True)
class Plan:
    prefix: str  # of the Nodes' labels and annotation
    pod: Mapping[str, Any]  # the specification of the Pod that checks a node
    needs: Sequence[Need]

    @classmethod
    def parse(cls, text: str) -> Plan:
        given = json.loads(text)
        needs = [
            Need(
                each["name"],
                each["role"],
                each["nodes"],
                pod_spec(each["scheduling"], containers=[]),
                bool(each.get("onHost")),
            )
            for each in given["needs"]
        ]
        return cls(given["prefix"], given["pod"], needs)

    @property
    def annotation(self) -> str:
        return f"{self.prefix}/check"

    def label(self, role: str) -> str:
        """The chart's Pods of this role avoid a node that has it."""
        return f"{self.prefix}/no-{role}"

    def roles(self, node: NodeState) -> set[str]:
        return {need.role for need in self.needs if need.selects(node)}

    def containers(self, node: NodeState) -> list[dict[str, Any]]:
        """A node that gets no server's data, such as one for workers, needs no host directory."""
        gets_data = any(need.uses_host_directory and need.selects(node) for need in self.needs)
        found = [dict(each) for each in self.pod.get("containers", ())]
        for each in () if gets_data else found:
            each["args"] = [a for a in each.get("args", ()) if not a.startswith("--host-directory")]
        return [each for each in found if each["name"] in self.roles(node)]

    def fingerprint(self, name: str, node: NodeState) -> str:
        """Changes with everything that can change the verdict, such as a reboot."""
        facts = [name, node.machine, node.boot_id, node.kernel, sorted(self.roles(node)), self.pod]
        facts.extend(self.containers(node))
        return hashlib.sha256(json.dumps(facts, sort_keys=True).encode()).hexdigest()[:12]

    def verdict(self, node: NodeState) -> Verdict | None:
        try:
            kept = json.loads(node.annotations[self.annotation])
            return Verdict(kept["fingerprint"], float(kept["time"]), dict(kept["problems"]))
        except (KeyError, TypeError, ValueError):
            return None

    def problems(self, node: NodeState) -> dict[str, str]:
        """The last verdict holds until there is a new one."""
        verdict = self.verdict(node)
        known = {**(verdict.problems if verdict else {}), **evident_problems(node)}
        return {role: known[role] for role in sorted(self.roles(node) & known.keys())}


def pod_spec(fields: Mapping[str, Any], **changes: object) -> PodSpec:
    spec = PodSpec.from_dict({**fields, **changes})
    assert isinstance(spec, PodSpec)
    return spec


def is_linux(node: NodeState) -> bool:
    return node.labels.get("kubernetes.io/os", "linux") == "linux"


def evident_problems(node: NodeState) -> dict[str, str]:
    """What the Node tells as soon as it registers, before any Pod can run there."""
    if not is_linux(node):
        return dict.fromkeys(ROLES, "Curve runs only on Linux.")
    is_known = node.kernel and kernel_version(node.kernel) != (0, 0)
    problem = problem_of(probe_kernel(node.kernel)) if is_known else ""
    return dict.fromkeys((SERVERS, AGENT), problem) if problem else {}


def with_label(node: NodeState, label: str) -> NodeState:
    return replace(node, labels={**node.labels, label: "true"})


def problems_found_by(pod: Pod) -> dict[str, str] | None:
    """None until every container has an outcome."""
    assert pod.spec
    statuses = (pod.status.containerStatuses if pod.status else None) or ()
    outcomes = {each.name: _outcome(each) for each in statuses}
    roles = [each.name for each in pod.spec.containers if each.name in ROLES]
    if any(outcomes.get(role) is None for role in roles):
        return None
    return {role: problem for role in roles if (problem := outcomes[role])}


def _outcome(status: ContainerStatus) -> str | None:
    state = status.state and (status.state.terminated or status.state.waiting)
    if not state:
        return None
    message = (state.message or "").strip()[-_MESSAGE_CHARACTERS_MAX:]
    if state.reason in ("StartError", "CreateContainerError"):
        if "seccomp" in message:
            return f"{message}. Copy the profile of seccomp.localhostProfile to the node."
        if "apply caps" in message or "capset" in message:
            return (
                "The container runtime cannot grant IPC_LOCK and SYS_RESOURCE. Set the values "
                "chunkserver.besideClients and gateways.besideClients to false."
            )
    ended = status.state.terminated if status.state else None
    return {0: "", UNFIT: message}.get(ended.exitCode) if ended else None


def obstacle_of(pod: Pod) -> str:
    """Why a Pod has no outcome, in the words of Kubernetes."""
    status = pod.status
    for each in (status.containerStatuses if status else None) or ():
        state = each.state and (each.state.terminated or each.state.waiting)
        if state and _outcome(each) is None:
            message = (state.message or "").strip()[-_MESSAGE_CHARACTERS_MAX:]
            return f"{state.reason} {message}".strip()
    return (status.message if status else None) or "its Pod has not finished"


def shortages(plan: Plan, nodes: Mapping[str, NodeState]) -> list[str]:
    """The needs that unfit or unchecked nodes leave unmet. Missing nodes may still be added."""
    found = []
    for need in plan.needs:
        usable = [node for node in nodes.values() if need.may_use(node) and is_linux(node)]
        fit = [n for n in usable if plan.verdict(n) and need.role not in plan.problems(n)]
        if len(fit) < min(need.nodes_min, len(usable)):
            found.append(f"The {need.name} can run on {len(fit)} nodes, and need {need.nodes_min}.")
    return found


def complaints(plan: Plan, nodes: Mapping[str, NodeState]) -> dict[str, list[str]]:
    """The nodes of each problem, as far as it keeps away a Pod that could otherwise go there."""
    found: dict[str, list[str]] = {}
    for name, node in sorted(nodes.items()):
        problems = plan.problems(node) if is_linux(node) else {}
        met = {problems[n.role] for n in plan.needs if n.role in problems and n.may_use(node)}
        for problem in sorted(met):
            found.setdefault(problem, []).append(name)
    return found


def listed(names: Sequence[str]) -> str:
    more = len(names) - _NAMES_MAX
    return ", ".join(names[:_NAMES_MAX]) + (f" and {more} more" if more > 0 else "")
