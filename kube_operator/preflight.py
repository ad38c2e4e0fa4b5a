"""Refuses a new installation that could not start: `curve-operator preflight`.

It runs in a Job before Helm creates anything else, and Helm prints what it writes. It never refuses
an installation that exists, although tools that only render the chart run it at every change.
Blocks, and raises ConfigError or the Kubernetes client's errors.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import closing

from lightkube import ApiError
from lightkube.models.meta_v1 import ObjectMeta
from lightkube.resources.core_v1 import Pod

from curve_py.base.command_text import command_text
from curve_py.errors import ConfigError
from kube_operator import fitness, managed_nodes
from kube_operator.fitness import Plan
from kube_operator.host_directories import kept_volumes
from kube_operator.node_checks import PATIENCE_SECONDS, NodeChecks
from kube_operator.node_life import NodeState
from kube_operator.objects import marks_of, name_of, volume_of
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
) -> list[str]:
    """Returns a sentence for each problem that does not prevent the installation."""
    _delete_earlier_attempts(release, own_pod)
    if _exists(release):
        return []
    if refusals := list(_admission_problems(release, plan, priority_classes)):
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
    """Only the API server knows all policies, so it is asked with Pods that it does not store."""

    def refusal(**fields: object) -> str:
        metadata = ObjectMeta(name=f"{release.name}-check", namespace=release.namespace)
        pod = Pod(metadata=metadata, spec=fitness.pod_spec(plan.pod, **fields))
        try:
            release.api.create(pod, dry_run=True)
        except ApiError as error:
            return str(error.status.message)
        return ""

    if cause := refusal(hostNetwork=True):
        remedy = f"Exempt the namespace {release.namespace} from that policy."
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
