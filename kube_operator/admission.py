"""Asks Kubernetes whether it would create a workload's Pods, before Curve relies on that.

Only the API server knows all policies, such as LimitRanges, quotas, Pod Security and webhooks. So
it gets each workload's real Pod as a dry run, which it judges but does not store. The preflight Job
asks before an installation, and the operator before a server stops and when a Pod is missing.
Blocks, and raises the Kubernetes client's errors, except for the refusal of a Pod. One thread.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Any

from lightkube import ApiError
from lightkube.resources.core_v1 import LimitRange, Pod, ResourceQuota

from curve_py.rules.health.findings import Finding
from curve_py.rules.health.operator import reported
from curve_py.rules.health.remedies import do, investigate
from kube_operator import quotas
from kube_operator.objects import has_ended
from kube_operator.quotas import Json, Share
from kube_operator.release import Release

REMEDY = (
    "Change that policy, or the chart's values: see "
    "docs/guides/kubernetes.md#quotas-and-limit-ranges."
)
LACKS_PRIORITY_QUOTA = "insufficient quota to match these scopes"
_MESSAGE_CHARACTERS_MAX = 600


def name_of_workload(workload: Json) -> str:
    return str(workload["metadata"]["name"])


def pod_refused(workload_name: str, message: str) -> Finding:
    return reported("pod_refused", workload_name, message, do(investigate(REMEDY)))


class Admission:
    """Keeps its answers, so it serves for one pass. A workload is the JSON form of an object with a
    Pod template.
    """

    def __init__(self, release: Release, *, expects_priority_quota: bool = False) -> None:
        """With `expects_priority_quota`, the chart has yet to create its own quota."""
        self._release, self._expects_priority_quota = release, expects_priority_quota
        self._answers: dict[str, tuple[str, Share]] = {}

    def refusal(self, workloads: Sequence[Json], ending: Iterable[Pod] = ()) -> str:
        """Why Kubernetes would not create one Pod for each entry of `workloads`, once the `ending`
        Pods have given their shares of the quotas back. Empty if it would.
        """
        added = []
        for workload in workloads:
            name = name_of_workload(workload)
            if name not in self._answers:
                self._answers[name] = self._dry_run(workload)
            cause, share = self._answers[name]
            if cause:
                return cause
            added.append(share)
        if not (added and self._quotas):
            return ""
        counted = (pod.to_dict()["spec"] for pod in ending if not has_ended(pod))
        return quotas.shortage(self._quotas, added, [quotas.share_of(each) for each in counted])

    def _dry_run(self, workload: Json) -> tuple[str, Share]:
        """Returns no cause if only a quota's room is lacking. The API server checks that last."""
        pod = _pod_of(workload, self._release.namespace)
        trial = Pod.from_dict(pod)
        assert isinstance(trial, Pod)
        try:
            admitted = self._release.api.create(trial, dry_run=True)
        except ApiError as error:
            message = str(error.status.message)
        else:
            return "", quotas.share_of(admitted.to_dict()["spec"])
        share = quotas.share_of(pod["spec"], self._limit_ranges, message)
        is_expected = self._expects_priority_quota and LACKS_PRIORITY_QUOTA in message
        if is_expected or quotas.is_excess(message):
            return "", share
        cause = message.replace(f' "{pod["metadata"]["name"]}"', "")[:_MESSAGE_CHARACTERS_MAX]
        cause = cause.rstrip(". ") + "."
        # Kubernetes does not say that a limit which it finds too low is a LimitRange's default.
        if self._limit_ranges and ("resources." in message or " per " in message):
            names = ", ".join(each["metadata"]["name"] for each in self._limit_ranges)
            cause += f" The namespace has the LimitRange {names}."
        return cause, share

    @cached_property
    def _quotas(self) -> list[Json]:
        return self._listed(ResourceQuota)

    @cached_property
    def _limit_ranges(self) -> list[Json]:
        return self._listed(LimitRange)

    def _listed(self, kind: Any) -> list[Json]:
        release = self._release
        return [each.to_dict() for each in release.api.list(kind, namespace=release.namespace)]


def _pod_of(workload: Json, namespace: str) -> dict[str, Any]:
    """The Pod as the workload's controller would create it, under a name that no real one has."""
    template, name = workload["spec"]["template"], f"{name_of_workload(workload)}-trial"
    claims = [each["metadata"]["name"] for each in workload["spec"].get("volumeClaimTemplates", ())]
    volumes = [
        *(each for each in template["spec"].get("volumes", ()) if each["name"] not in claims),
        *({"name": c, "persistentVolumeClaim": {"claimName": f"{c}-{name}"}} for c in claims),
    ]
    return {
        "metadata": {**template.get("metadata", {}), "name": name, "namespace": namespace},
        "spec": {**template["spec"], "volumes": volumes},
    }
