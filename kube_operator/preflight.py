"""Refuses a new installation that could not start: `curve-operator preflight`.

It runs in a Job before Helm creates anything else, and Helm prints what it writes. It never refuses
an installation that exists, although tools that only render the chart run it at every change.
Blocks, and raises ConfigError or the Kubernetes client's errors.
"""

from __future__ import annotations

import copy
import time
from collections.abc import Iterator, Sequence
from contextlib import closing

from curve_py.base.command_text import command_text
from curve_py.errors import ConfigError
from kube_operator import fitness, managed_nodes
from kube_operator.admission import REMEDY, Admission, name_of_workload
from kube_operator.fitness import Plan
from kube_operator.host_directories import kept_volumes
from kube_operator.node_checks import PATIENCE_SECONDS, NodeChecks
from kube_operator.node_life import NodeState, admits
from kube_operator.objects import marks_of, name_of, volume_of
from kube_operator.quotas import Json
from kube_operator.release import COMPONENT_LABEL, Release

_STRAGGLER_SECONDS = 30.0  # After this, enough fit nodes suffice. The operator checks the rest.
_SECONDS_MAX = PATIENCE_SECONDS + 10.0  # Helm waits for 300 s by default.
_AGAIN = "Then repeat the command as `helm upgrade --install`."


def preflight(
    release: Release,
    plan: Plan,
    own_pod: str,
    priority_classes: Sequence[str],
    accepts_local_disks: bool,
    workloads: Sequence[Json],
) -> list[str]:
    """Returns a sentence for each problem that does not prevent the installation."""
    _delete_earlier_attempts(release, own_pod)
    if _exists(release):
        return []
    refusals = list(_admission_problems(release, plan, priority_classes))
    if refusals := refusals or _workload_problems(release, workloads):
        raise ConfigError("\n".join(refusals), _AGAIN)
    if not accepts_local_disks:
        local = [need for need in plan.needs if need.uses_host_directory]
        nodes = release.nodes()
        usable = {name for name, node in nodes.items() if any(n.may_use(node) for n in local)}
        managed_nodes.refuse(release, nodes, usable)
    with closing(NodeChecks(release, plan, own_pod)) as checks:
        nodes = _checked_nodes(release, plan, checks)
    sentences = [
        f"Curve cannot use {fitness.listed(names)}: {problem}"
        for problem, names in fitness.complaints(plan, nodes).items()
    ]
    if shortages := fitness.shortages(plan, nodes):
        raise ConfigError("\n".join(sentences + shortages), f"Mend or add nodes. {_AGAIN}")
    return sentences


def _delete_earlier_attempts(release: Release, own_pod: str) -> None:
    """Helm keeps a failed Job for its log, and other values give the next Job another name."""
    for pod in release.pods():
        if marks_of(pod).get(COMPONENT_LABEL) == "preflight" and name_of(pod) != own_pod:
            release.delete_pod(name_of(pod))


def _exists(release: Release) -> bool:
    if any(map(volume_of, release.server_claims())):
        return True
    prefix = f"data-{release.name[:40].removesuffix('-')}-metaserver-"  # as in curve.name
    return any(claim.startswith(prefix) for claim in kept_volumes(release))


def _admission_problems(release: Release, plan: Plan, classes: Sequence[str]) -> Iterator[str]:
    """Tries the Pod that checks nodes, with the privileges and priorities of the chart's Pods."""

    def refusal(**fields: object) -> str:
        template = {"spec": {**plan.pod, **fields}}
        check = {"metadata": {"name": f"{release.name}-check"}, "spec": {"template": template}}
        return Admission(release).refusal([check])

    if cause := refusal(hostNetwork=True):
        remedy = f"Exempt the namespace {release.namespace} from that policy."
        if "quota" in cause.lower() or "LimitRange" in cause:
            remedy = f"This Pod has operator.checkResources. {REMEDY}"
        if "PodSecurity" in cause:
            label = "pod-security.kubernetes.io/enforce=privileged"
            remedy = command_text(
                "Run: kubectl label --overwrite namespace {} {}", release.namespace, label
            )
        yield f"Kubernetes refuses Curve's privileged Pods: {cause}\n{remedy}"
        return
    for name in classes:
        if cause := refusal(priorityClassName=name):
            remedy = "Set the value priorityQuota to true" if "scopes" in cause else "Correct that"
            yield (
                f"Kubernetes refuses the priority class {name}: {cause}\n"
                f"{remedy}, or name another class in the values."
            )


def _workload_problems(release: Release, workloads: Sequence[Json]) -> list[str]:
    """Tries each workload's Pod, and then whether all of them fit the quotas together."""
    # Without Helm, the workloads start beside this Job. Their Pods must not count twice.
    present, nodes = release.pods(), release.nodes()
    admission = Admission(release, expects_priority_quota=True)
    refused: dict[str, list[str]] = {}
    everything: list[Json] = []
    for workload in copy.deepcopy(workloads):
        spec = workload["spec"]["template"]["spec"]
        spec.pop("serviceAccountName", None)  # It does not exist yet.
        count = workload["spec"].get("replicas", 1)
        if workload["kind"] == "DaemonSet":
            parsed = fitness.pod_spec(spec)
            count = sum(admits(node, parsed) for node in nodes.values())
        everything += [workload] * count
        if cause := admission.refusal([workload], present):
            refused.setdefault(cause, []).append(name_of_workload(workload))
    problems = [
        f"Kubernetes refuses the Pods of {', '.join(names)}: {cause}"
        for cause, names in refused.items()
    ]
    if not problems and (cause := admission.refusal(everything, present)):
        problems.append(f"Kubernetes would refuse some of Curve's Pods: {cause}")
    return [*problems, REMEDY] if problems else []


def _checked_nodes(release: Release, plan: Plan, checks: NodeChecks) -> dict[str, NodeState]:
    began = time.monotonic()
    while True:
        nodes, seconds = release.nodes(), time.monotonic() - began
        # `kubectl apply` starts the operator beside this Job, and servers may have nodes by now.
        if _exists(release):
            return {}
        checks.tend(nodes, (), release.pods())
        if (
            not any(checks.is_due(name, node) for name, node in nodes.items())
            or (seconds > _STRAGGLER_SECONDS and not fitness.shortages(plan, nodes))
            or seconds > _SECONDS_MAX
        ):
            return nodes
        time.sleep(1.0)
